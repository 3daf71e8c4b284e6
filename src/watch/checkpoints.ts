import { abbreviate } from '../util/abbreviate.ts'
import { EngineError } from '../engine/engine.ts'
import type { KeySnapshot } from '../engine/operations.ts'
import { WrongTypeError } from '../errors.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { toObservation, type Observation } from './compare.ts'
import type { Baseline } from './observer.ts'

/**
 * The minimum TTL of the checkpoints. They are kept for at least this long after the last watch refreshed
 * them.
 */
const MIN_TTL_MS = 86_400_000
const MAX_CHECKPOINTS_PER_COMMAND = 200
const ABSENT_MARKER = '-'

/**
 * Identifies the lock and the watch that a set of checkpoints belongs to. A checkpoint is the last state of a
 * key that the watch's callbacks have handled.
 */
export interface CheckpointsConfig {
  /** The stored name of the lock, including the key prefix. */
  readonly name: string
  readonly displayName: string
  readonly pattern: string | undefined
  /**
   * Returns the interval at which the watch refreshes the TTL of the checkpoints. The TTL is set to at least
   * three times this interval.
   */
  checkIntervalMs(): number
}

/**
 * Stores the last handled state of each key in Redis, beside the watch's lock. The next lock holder compares
 * these checkpoints with the keys to find the changes that are still unhandled.
 */
export class Checkpoints {
  readonly #runtime: LockRuntime
  readonly #config: CheckpointsConfig
  readonly #fieldPrefix: string
  /**
   * The name of the Redis hash field that is set once a checkpoint has been written for every watched key.
   */
  readonly #completionFieldName: string

  constructor(runtime: LockRuntime, config: CheckpointsConfig) {
    const { pattern } = config
    this.#runtime = runtime
    this.#config = config
    // This name also prefixes the hash field of each key. It includes the pattern's length, so that two
    // different combinations of pattern and key cannot produce the same field name.
    this.#completionFieldName =
      pattern === undefined ? 'keys' : `pattern ${String(pattern.length)} ${pattern}`
    this.#fieldPrefix = `${this.#completionFieldName} `
  }

  /**
   * Reads the checkpoints, and returns them as the previous state with which a new observer compares the
   * keys.
   * @throws EngineError, WrongTypeError
   */
  async read(): Promise<Baseline> {
    const { name, displayName } = this.#config
    const reply = await this.#runtime.commands.query({ op: 'watch.readCheckpoints', name }, displayName)
    if (reply.outcome === 'wrongType')
      throw new WrongTypeError(displayName, reply.key, 'the checkpoints of a watch')
    const observationsByKey = new Map<string, Observation>()
    for (const [field, value] of reply.checkpoints)
      if (field.startsWith(this.#fieldPrefix))
        observationsByKey.set(field.slice(this.#fieldPrefix.length), this.#decodeCheckpoint(value))
    return {
      keys: observationsByKey,
      complete: reply.checkpoints.has(this.#completionFieldName) && this.#config.pattern !== undefined,
    }
  }

  /**
   * Writes a first checkpoint for each key that had none when the watch acquired its lock.
   * @throws EngineError, WrongTypeError
   */
  async writeInitial(
    observations: Iterable<readonly [string, Observation]>,
    baseline: Baseline,
  ): Promise<void> {
    const wallTimeMs = this.#runtime.clock.wall()
    const entries = Array.from(observations).flatMap(([key, { snapshot }]) =>
      // Skip a key that already has a checkpoint. Skip all keys if an earlier watch saved a complete set: a
      // key without a checkpoint is then new, and gets one after the callbacks have handled its creation.
      baseline.complete || baseline.keys.has(key)
        ? []
        : [this.#fieldPrefix + key, encodeCheckpoint(snapshot, wallTimeMs)],
    )
    // Write the completion marker last, so that it is set only if all checkpoints were written.
    await this.#write([...entries, this.#completionFieldName, '1'])
  }

  /**
   * Updates a key's checkpoint after its change has been handled. `snapshotAtMs` is the wall-clock time of
   * the snapshot.
   * @throws EngineError, WrongTypeError
   */
  async handled(key: string, snapshot: KeySnapshot, snapshotAtMs: number): Promise<void> {
    const removedKeyValue = this.#config.pattern === undefined ? ABSENT_MARKER : ''
    await this.#write([
      this.#fieldPrefix + key,
      snapshot.type === undefined ? removedKeyValue : encodeCheckpoint(snapshot, snapshotAtMs),
    ])
  }

  /** Refreshes the TTL of the checkpoints. @throws EngineError, WrongTypeError */
  async extendTtl(): Promise<void> {
    await this.#write([])
  }

  async #write(entries: readonly string[]): Promise<void> {
    const { name, displayName } = this.#config
    const ttlMs = Math.max(MIN_TTL_MS, Math.min(3 * this.#config.checkIntervalMs(), Number.MAX_SAFE_INTEGER))
    for (let offset = 0; offset === 0 || offset < entries.length; offset += 2 * MAX_CHECKPOINTS_PER_COMMAND) {
      const batch = entries.slice(offset, offset + 2 * MAX_CHECKPOINTS_PER_COMMAND)
      const reply = await this.#runtime.commands.query(
        { op: 'watch.writeCheckpoints', name, ttlMs, entries: batch },
        displayName,
      )
      if (reply.outcome === 'wrongType')
        throw new WrongTypeError(displayName, reply.key, 'the checkpoints of a watch')
    }
  }

  #decodeCheckpoint(value: string): Observation {
    if (value === ABSENT_MARKER)
      return toObservation({ type: undefined, fingerprint: '', exact: true, ttlMs: -2 }, 0, 0)
    const [, exact, expiry, type, fingerprint] = /^([01]) (\S+) (\S+) (.*)$/s.exec(value) ?? []
    if (fingerprint === undefined)
      throw new EngineError(
        `The watch of ${this.#config.displayName} has a malformed checkpoint: ${abbreviate(value)}`,
        {
          kind: 'refused',
          outcome: 'not-applied',
        },
      )
    const snapshot = { type, fingerprint, exact: exact === '1', ttlMs: -1 }
    if (expiry === ABSENT_MARKER) return toObservation(snapshot, 0, 0)
    const expiresAtMs = this.#runtime.clock.now() + Number(expiry) - this.#runtime.clock.wall()
    return { snapshot, earliestExpiryMs: expiresAtMs, latestExpiryMs: expiresAtMs }
  }
}

/** Serialises a snapshot. The expiry is a wall-clock time, because processes share no monotonic clock. */
function encodeCheckpoint({ type, fingerprint, exact, ttlMs }: KeySnapshot, snapshotAtMs: number): string {
  if (type === undefined) return ABSENT_MARKER
  const expiry = ttlMs < 0 ? ABSENT_MARKER : String(Math.ceil(snapshotAtMs + ttlMs))
  return `${exact ? '1' : '0'} ${expiry} ${type} ${fingerprint}`
}
