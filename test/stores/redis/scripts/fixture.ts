/** A Redis server that runs one script at a time and records the keys, TTLs and messages after each run. */
import { expect } from 'vitest'
import type { RawReply } from '../../../../src/stores/redis/clients/adapter.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { raw, type Message, type Messages, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import type { Value } from '../../../support/resp.ts'
import { ttlSetDuring, type Span } from '../../../support/ttl.ts'

/** A key's TTL in milliseconds, measured from the run that set it. */
export type Ttl = number | 'none'

/** A key's type, value and TTL, in the form that tests assert on. */
export interface Entry {
  readonly type: string
  readonly value: unknown
  readonly ttl: Ttl
}

/** The reply of one run, all keys after it, and the messages that it published. */
export interface Step<R> {
  readonly reply: R
  readonly keys: Readonly<Record<string, Entry>>
  readonly messages: readonly Message[]
}

interface KeySnapshot {
  readonly entry: Entry
  /** Server time in epoch milliseconds; undefined where the key has no TTL. */
  readonly expiresAt: number | undefined
}

export interface RunOptions {
  /** Runs the script on another connection, for example one with fewer permissions. */
  readonly via?: Raw | undefined
  /** Allows the script to shorten a TTL, as a release with a minimum hold or a read release does. */
  readonly mayShorten?: boolean | undefined
}

/** Fencing tokens must never restart. */
const KEYS_WITHOUT_TTL = /^redisson_lock_token:/
/** These expire after the last deadline, which moves earlier when a waiter leaves. */
const FAIR_QUEUE_KEYS = /^redisson_lock_(queue|timeout):/
const MIN_QUEUE_TTL_MS = 12 * 3_600_000

const SNAPSHOT_SCRIPT = `
local seen = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local type = redis.call('TYPE', key).ok
  local expiresAt = string.format('%.0f', redis.call('PEXPIRETIME', key))
  local value = {}
  if type == 'string' then value = {redis.call('GET', key)} end
  if type == 'hash' then value = redis.call('HGETALL', key) end
  if type == 'list' then value = redis.call('LRANGE', key, 0, -1) end
  if type == 'zset' then value = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end
  seen[#seen + 1] = {key, type, expiresAt, value}
end
return seen`

export class ScriptFixture implements AsyncDisposable {
  readonly server: RedisServer
  readonly raw: Raw
  readonly #messages: Messages
  #snapshot: ReadonlyMap<string, KeySnapshot> = new Map()
  /** Server time of the last snapshot, in epoch milliseconds. */
  #snapshotAtMs = 0

  private constructor(server: RedisServer, connection: Raw, messages: Messages) {
    this.server = server
    this.raw = connection
    this.#messages = messages
  }

  static async open(): Promise<ScriptFixture> {
    const server = await startRedis()
    const connection = await raw(server.port)
    return new ScriptFixture(server, connection, await connection.subscribe('*'))
  }

  /** Empties the server. */
  async clear(): Promise<void> {
    await this.raw.command('FLUSHALL')
    await this.#messages.take()
    this.#snapshot = new Map()
    this.#snapshotAtMs = await serverTimeMs(this.raw)
  }

  /** Runs a script and asserts that it neither leaves a key without a TTL nor shortens one. */
  async run<A, R>(definition: ScriptDefinition<A, R>, args: A, options: RunOptions = {}): Promise<Step<R>> {
    await this.#refreshSnapshot()
    const before = this.#snapshot
    const connection = options.via ?? this.raw
    // Pipeline the three commands, so that a slow test process does not widen the measured span.
    const [start, reply, end] = await Promise.all([
      serverTimeMs(connection),
      evaluate(connection, definition, args),
      serverTimeMs(connection),
    ])
    const step = await this.#report(definition.decode(reply), { start, end })
    this.#expectSafeTtls(before, options.mayShorten ?? false)
    return step
  }

  /** Runs any action and records its effects like `run`, without the TTL assertions. */
  async act<R>(action: () => Promise<R>): Promise<Step<R>> {
    await this.#refreshSnapshot()
    const start = await serverTimeMs(this.raw)
    const reply = await action()
    return this.#report(reply, { start, end: await serverTimeMs(this.raw) })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.raw[Symbol.asyncDispose]()
    await this.server.stop()
  }

  /** A lock without a TTL would outlive a crashed holder, and a shortened TTL would expire while the lock is held. */
  #expectSafeTtls(before: ReadonlyMap<string, KeySnapshot>, mayShorten: boolean): void {
    for (const [key, { expiresAt }] of this.#snapshot) {
      const old = before.get(key)
      if (expiresAt === undefined && !KEYS_WITHOUT_TTL.test(key))
        expect(old?.entry, `${key} is left without a TTL`).toMatchObject({ ttl: 'none' })
      if (old?.expiresAt === undefined || expiresAt === undefined || mayShorten) continue
      const earliestMs = FAIR_QUEUE_KEYS.test(key) ? this.#snapshotAtMs + MIN_QUEUE_TTL_MS : old.expiresAt
      expect(expiresAt, `the TTL of ${key} is shortened`).toBeGreaterThanOrEqual(earliestMs)
    }
  }

  /** Takes a snapshot first, so that changes between steps are not attributed to the next step. */
  async #refreshSnapshot(): Promise<void> {
    this.#snapshot = await this.#takeSnapshot({
      start: this.#snapshotAtMs,
      end: await serverTimeMs(this.raw),
    })
  }

  async #report<R>(reply: R, during: Span): Promise<Step<R>> {
    this.#snapshot = await this.#takeSnapshot(during)
    const keys = Object.fromEntries([...this.#snapshot].map(([key, { entry }]) => [key, entry]))
    return { reply, keys, messages: await this.#messages.take() }
  }

  async #takeSnapshot(during: Span): Promise<ReadonlyMap<string, KeySnapshot>> {
    const keys = items(await this.raw.command('EVAL', SNAPSHOT_SCRIPT, 0))
    this.#snapshotAtMs = during.end
    return new Map(
      keys.map((item) => {
        const [key, type, time, value = null] = items(item)
        const expiresAt = time === '-1' ? undefined : Number(time)
        const entry = { type: String(type), value: decodeValue(String(type), value), ttl: 'none' } as const
        return [String(key), this.#withTtl(String(key), { entry, expiresAt }, during)]
      }),
    )
  }

  /** If the expiry time is unchanged, keeps the TTL that was first recorded, so results do not depend on test speed. */
  #withTtl(key: string, { entry, expiresAt }: KeySnapshot, during: Span): KeySnapshot {
    if (expiresAt === undefined) return { entry, expiresAt }
    const old = this.#snapshot.get(key)
    if (old?.expiresAt === expiresAt) return { entry: { ...entry, ttl: old.entry.ttl }, expiresAt }
    return { entry: { ...entry, ttl: ttlSetDuring(during, expiresAt) }, expiresAt }
  }
}

async function serverTimeMs(connection: Raw): Promise<number> {
  return epochMs(await connection.command('TIME'))
}

/** Runs a script with EVAL. Rejects with the server's error. */
export async function evaluate<A, R>(
  connection: Raw,
  definition: ScriptDefinition<A, R>,
  given: A,
): Promise<RawReply> {
  const { keys, args } = definition.encode(given)
  return rawReply(await connection.command('EVAL', definition.script.source, keys.length, ...keys, ...args))
}

/** A hash, as {@link Step.keys} shows it. */
export function hash(value: Readonly<Record<string, string>>, ttl: Ttl): Entry {
  return { type: 'hash', value, ttl }
}

/** A string, as {@link Step.keys} shows it. */
export function text(value: string, ttl: Ttl): Entry {
  return { type: 'string', value, ttl }
}

function decodeValue(type: string, value: Value): unknown {
  const values = items(value).map(String)
  if (type === 'string') return values[0]
  if (type !== 'hash' && type !== 'zset') return values
  const pairs = values.flatMap((field, index) =>
    index % 2 === 0 ? [[field, values[index + 1]] as const] : [],
  )
  return Object.fromEntries(pairs)
}

function items(value: Value): readonly Value[] {
  if (!Array.isArray(value)) throw new Error(`not a list: ${String(value)}`)
  return value
}

function epochMs(time: Value): number {
  const [seconds, micros] = items(time).map(Number)
  return (seconds ?? NaN) * 1000 + Math.floor((micros ?? NaN) / 1000)
}

function rawReply(value: Value): RawReply {
  if (Array.isArray(value)) return value.map(rawReply)
  if (value === null || typeof value === 'number' || typeof value === 'string') return value
  throw new Error(`an unexpected kind of reply: ${String(value)}`)
}
