import { EngineError } from '../engine/engine.js'
import type { KeySnapshot } from '../engine/operations.js'
import { WrongTypeError } from '../errors.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { toObservation, type Observation } from './compare.js'
import type { Baseline } from './observer.js'

/** The minimum time for which checkpoints outlive the last process that watched. */
const MIN_TTL_MS = 86_400_000
const MAX_CHECKPOINTS_PER_COMMAND = 200
const ABSENT_MARKER = '-'

/** Identifies the lock and the watch that a set of checkpoints belongs to. */
export interface CheckpointsConfig {
  /** The stored name of the lock, including the key prefix. */
  readonly name: string
  readonly displayName: string
  readonly pattern: string | undefined
  /** Returns the time between TTL refreshes. The checkpoints' TTL is at least three times as long. */
  checkIntervalMs(): number
}

/**
 * Stores the last handled state of each key in Redis, beside the watch's lock. The next lock holder compares
 * these checkpoints with the keys to find the changes that are still unhandled.
 */
export class Checkpoints {
  readonly #runtime: LockRuntime
  readonly #config: CheckpointsConfig
  readonly #prefix: string
  /** The hash field that is set once every matching key has a checkpoint. */
  readonly #completeField: string

  constructor(runtime: LockRuntime, config: CheckpointsConfig) {
    const { pattern } = config
    this.#runtime = runtime
    this.#config = config
    // Include the pattern's length, so that the hash fields of different patterns can never be confused.
    this.#completeField = pattern === undefined ? 'keys' : `pattern ${String(pattern.length)} ${pattern}`
    this.#prefix = `${this.#completeField} `
  }

  /** Reads the checkpoints as the baseline for a new observer. @throws EngineError, WrongTypeError */
  async read(): Promise<Baseline> {
    const { name, displayName } = this.#config
    const reply = await this.#runtime.commands.query({ op: 'watch.readCheckpoints', name }, displayName)
    if (reply.outcome === 'foreign')
      throw new WrongTypeError(displayName, reply.key, 'the checkpoints of a watch')
    const keys = new Map<string, Observation>()
    for (const [field, value] of reply.checkpoints)
      if (field.startsWith(this.#prefix)) keys.set(field.slice(this.#prefix.length), this.#decode(value))
    return {
      keys,
      complete: reply.checkpoints.has(this.#completeField) && this.#config.pattern !== undefined,
    }
  }

  /** Writes checkpoints for the keys that the baseline does not cover. @throws EngineError, WrongTypeError */
  async writeInitial(
    observations: Iterable<readonly [string, Observation]>,
    baseline: Baseline,
  ): Promise<void> {
    const atMs = this.#runtime.clock.wall()
    const entries = Array.from(observations).flatMap(([key, { snapshot }]) =>
      // A key missing from a complete baseline is new. It gets its checkpoint only after it has been handled.
      baseline.complete || baseline.keys.has(key) ? [] : [this.#prefix + key, encode(snapshot, atMs)],
    )
    // Write the completion field last, so that it is set only if all checkpoints were written.
    await this.#write([...entries, this.#completeField, '1'])
  }

  /**
   * Records a handled change. `atMs` is the wall-clock time of the snapshot.
   * @throws EngineError, WrongTypeError
   */
  async handled(key: string, snapshot: KeySnapshot, atMs: number): Promise<void> {
    const removedMarker = this.#config.pattern === undefined ? ABSENT_MARKER : ''
    await this.#write([
      this.#prefix + key,
      snapshot.type === undefined ? removedMarker : encode(snapshot, atMs),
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
      if (reply.outcome === 'foreign')
        throw new WrongTypeError(displayName, reply.key, 'the checkpoints of a watch')
    }
  }

  #decode(value: string): Observation {
    if (value === ABSENT_MARKER)
      return toObservation({ type: undefined, fingerprint: '', exact: true, ttlMs: -2 }, 0, 0)
    const [, exact, expiry, type, fingerprint] = /^([01]) (\S+) (\S+) (.*)$/s.exec(value) ?? []
    if (fingerprint === undefined)
      throw new EngineError(`The watch of ${this.#config.displayName} has a malformed checkpoint: ${value}`, {
        kind: 'refused',
        outcome: 'not-applied',
      })
    const snapshot = { type, fingerprint, exact: exact === '1', ttlMs: -1 }
    if (expiry === ABSENT_MARKER) return toObservation(snapshot, 0, 0)
    const expiresAtMs = this.#runtime.clock.now() + Number(expiry) - this.#runtime.clock.wall()
    return { snapshot, earliestExpiryMs: expiresAtMs, latestExpiryMs: expiresAtMs }
  }
}

/** Serialises a snapshot. The expiry is a wall-clock time, because processes share no monotonic clock. */
function encode({ type, fingerprint, exact, ttlMs }: KeySnapshot, atMs: number): string {
  if (type === undefined) return ABSENT_MARKER
  const expiry = ttlMs < 0 ? ABSENT_MARKER : String(Math.ceil(atMs + ttlMs))
  return `${exact ? '1' : '0'} ${expiry} ${type} ${fingerprint}`
}
