import { EngineError } from '../engine/engine.js'
import type { KeySnapshot } from '../engine/operations.js'
import { WrongTypeError } from '../errors.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { toObservation, type Observation } from './compare.js'
import type { Baseline } from './observer.js'

/** How long it is known what was handled, after the last process that watched has gone. */
const MIN_TTL_MS = 86_400_000
const MAX_CHECKPOINTS_PER_COMMAND = 200
const ABSENT = '-'

/** Where, and about what, notes are kept. */
export interface CheckpointsConfig {
  /** The full name of the lock. */
  readonly name: string
  readonly displayName: string
  readonly pattern: string | undefined
  /** The notes live for at least three of these. */
  checkIntervalMs(): number
}

/**
 * What the handlers under a lock have handled, kept beside it in Redis, so that whoever gets the lock next finds
 * what happened in between.
 */
export class Checkpoints {
  readonly #runtime: LockRuntime
  readonly #config: CheckpointsConfig
  readonly #prefix: string
  /** Tells that all keys that fit the pattern are noted. */
  readonly #completeField: string

  constructor(runtime: LockRuntime, config: CheckpointsConfig) {
    const { pattern } = config
    this.#runtime = runtime
    this.#config = config
    // With the length, so that no pattern's notes are taken for those of another one.
    this.#completeField = pattern === undefined ? 'keys' : `pattern ${String(pattern.length)} ${pattern}`
    this.#prefix = `${this.#completeField} `
  }

  /** What was handled. @throws EngineError, WrongTypeError */
  async read(): Promise<Baseline> {
    const { name, displayName } = this.#config
    const reply = await this.#runtime.commands.query({ op: 'watch.readCheckpoints', name }, displayName)
    if (reply.outcome === 'foreign') throw new WrongTypeError(displayName, reply.key, 'the notes of a watch')
    const keys = new Map<string, Observation>()
    for (const [field, value] of reply.checkpoints)
      if (field.startsWith(this.#prefix)) keys.set(field.slice(this.#prefix.length), this.#decode(value))
    return {
      keys,
      complete: reply.checkpoints.has(this.#completeField) && this.#config.pattern !== undefined,
    }
  }

  /** Notes what was seen first. @throws EngineError, WrongTypeError */
  async writeInitial(
    observations: Iterable<readonly [string, Observation]>,
    baseline: Baseline,
  ): Promise<void> {
    const atMs = this.#runtime.clock.wall()
    const entries = Array.from(observations).flatMap(([key, { snapshot }]) =>
      // What is missing where all were noted has come since, and is still to be handled.
      baseline.complete || baseline.keys.has(key) ? [] : [this.#prefix + key, encode(snapshot, atMs)],
    )
    // Last, so that it stands for all the others.
    await this.#write([...entries, this.#completeField, '1'])
  }

  /** Notes that a change was handled, as it was seen at `atMs` of the wall clock. @throws EngineError, WrongTypeError */
  async handled(key: string, snapshot: KeySnapshot, atMs: number): Promise<void> {
    const gone = this.#config.pattern === undefined ? ABSENT : ''
    await this.#write([this.#prefix + key, snapshot.type === undefined ? gone : encode(snapshot, atMs)])
  }

  /** Keeps the notes for some time longer. @throws EngineError, WrongTypeError */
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
        throw new WrongTypeError(displayName, reply.key, 'the notes of a watch')
    }
  }

  #decode(value: string): Observation {
    if (value === ABSENT)
      return toObservation({ type: undefined, fingerprint: '', exact: true, ttlMs: -2 }, 0, 0)
    const [, exact, expiry, type, fingerprint] = /^([01]) (\S+) (\S+) (.*)$/s.exec(value) ?? []
    if (fingerprint === undefined)
      throw new EngineError(`A note of the watch of ${this.#config.displayName} cannot be read: ${value}`, {
        kind: 'refused',
        outcome: 'not-applied',
      })
    const snapshot = { type, fingerprint, exact: exact === '1', ttlMs: -1 }
    if (expiry === ABSENT) return toObservation(snapshot, 0, 0)
    const expiresAtMs = this.#runtime.clock.now() + Number(expiry) - this.#runtime.clock.wall()
    return { snapshot, earliestExpiryMs: expiresAtMs, latestExpiryMs: expiresAtMs }
  }
}

/** With the end by the wall clock, the only one that processes share. */
function encode({ type, fingerprint, exact, ttlMs }: KeySnapshot, atMs: number): string {
  if (type === undefined) return ABSENT
  const expiry = ttlMs < 0 ? ABSENT : String(Math.ceil(atMs + ttlMs))
  return `${exact ? '1' : '0'} ${expiry} ${type} ${fingerprint}`
}
