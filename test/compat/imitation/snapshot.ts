/** Snapshots of a Redis server for layout tests: keys, types, values, TTLs and published messages. */
import type { Message, Messages, Raw } from '../../support/raw.ts'
import type { Value } from '../../support/resp.ts'
import { ttlSetDuring, type Span } from '../../support/ttl.ts'

/** The type, value and expiry of one Redis key. */
export interface StoredKey {
  /** string, hash, list or zset. */
  readonly type: string
  /** A string, list items, hash fields, or members with their scores. Binary members are hex-encoded. */
  readonly value: unknown
  /** The expiry in epoch ms on the server's clock, or undefined if the key is persistent. */
  readonly expiresAt: number | undefined
}

/** The contents of a server, by key name. */
export type Dump = Readonly<Record<string, StoredKey>>

const DUMP_SCRIPT = `
local function readable(bytes)
  if not bytes:find('[^ -~]') then return bytes end
  return (bytes:gsub('.', function(byte) return string.format('%02x', byte:byte()) end))
end
local read = {
  string = function(key) return {redis.call('GET', key)} end,
  hash = function(key) return redis.call('HGETALL', key) end,
  list = function(key) return redis.call('LRANGE', key, 0, -1) end,
  zset = function(key)
    local all = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
    for i, word in ipairs(all) do all[i] = readable(word) end
    return all
  end,
}
local seen = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local type = redis.call('TYPE', key).ok
  local expiresAt = string.format('%.0f', redis.call('PEXPIRETIME', key))
  seen[#seen + 1] = {key, type, expiresAt, read[type] and read[type](key) or {}}
end
return seen`

/** Reads all keys whose name contains `containing`. */
export async function dump(raw: Raw, containing = ''): Promise<Dump> {
  const keys = items(await raw.command('EVAL', DUMP_SCRIPT, 0)).map(parseKey)
  return Object.fromEntries(keys.filter(([key]) => key.includes(containing)))
}

/** Returns the server's time in epoch ms. */
export async function serverTime(raw: Raw): Promise<number> {
  const [seconds, micros] = items(await raw.command('TIME')).map(Number)
  return (seconds ?? NaN) * 1000 + Math.floor((micros ?? NaN) / 1000)
}

function parseKey(item: Value): readonly [string, StoredKey] {
  const [key, type, expiresAt, value = []] = items(item)
  const time = Number(expiresAt)
  const entry = {
    type: String(type),
    value: read(String(type), value),
    expiresAt: time < 0 ? undefined : time,
  }
  return [String(key), entry]
}

function read(type: string, value: Value): unknown {
  const strings = items(value).map(String)
  if (type === 'string') return strings[0]
  if (type === 'list') return strings
  const pairs = strings.flatMap((item, i) => (i % 2 === 0 ? [[item, strings[i + 1] ?? ''] as const] : []))
  return Object.fromEntries(type === 'zset' ? pairs.map(([member, score]) => [member, Number(score)]) : pairs)
}

function items(value: Value): readonly Value[] {
  return Array.isArray(value) ? value : []
}

/** A key in the form that tests compare, with its TTL in ms or 'none'. */
export interface KeySnapshot {
  readonly type: string
  readonly value: unknown
  readonly ttl: number | 'none'
}

/** The reply of one action, the keys after it, and the messages that it published. */
export interface Step<R> {
  readonly reply: R
  readonly keys: Readonly<Record<string, KeySnapshot>>
  readonly messages: readonly Message[]
}

/**
 * Runs one action at a time and takes a snapshot after each. A TTL is reported as the round value that could have
 * been set during the action, or as the measured value if none fits.
 */
export class Recorder {
  readonly raw: Raw
  readonly #messages: Messages
  readonly #nameFilter: string
  readonly #known = new Map<string, { readonly expiresAt: number; readonly ttl: number }>()

  private constructor(raw: Raw, messages: Messages, nameFilter: string) {
    this.raw = raw
    this.#messages = messages
    this.#nameFilter = nameFilter
  }

  /** Starts recording the keys and channels whose name contains `nameFilter` (all by default). */
  static async on(raw: Raw, nameFilter = ''): Promise<Recorder> {
    return new Recorder(raw, await raw.subscribe('*'), nameFilter)
  }

  close(): void {
    this.#messages.close()
  }

  /** Empties the server. */
  async clear(): Promise<void> {
    await this.raw.command('FLUSHALL')
    await this.#messages.take()
    this.#known.clear()
  }

  async act<R>(action: () => Promise<R>): Promise<Step<R>> {
    // Discard messages that were published before this action.
    await this.#messages.take()
    const start = await serverTime(this.raw)
    const reply = await action()
    const end = await serverTime(this.raw)
    const keys = Object.entries(await dump(this.raw, this.#nameFilter)).map(
      ([key, { type, value, expiresAt }]) =>
        [key, { type, value, ttl: this.#ttl(key, expiresAt, { start, end }) }] as const,
    )
    const published = (await this.#messages.take()).filter(({ channel }) =>
      channel.includes(this.#nameFilter),
    )
    return { reply, keys: Object.fromEntries(keys), messages: published }
  }

  /** A key whose expiry has not changed keeps the TTL first recorded for it, so that slow tests are stable. */
  #ttl(key: string, expiresAt: number | undefined, during: Span): number | 'none' {
    if (expiresAt === undefined) return 'none'
    const known = this.#known.get(key)
    if (known?.expiresAt === expiresAt) return known.ttl
    const ttl = ttlSetDuring(during, expiresAt)
    this.#known.set(key, { expiresAt, ttl })
    return ttl
  }
}

/** Builds the expected snapshot of a hash. */
export function hash(value: Readonly<Record<string, string | number>>, ttl: KeySnapshot['ttl']): KeySnapshot {
  const texts = Object.entries(value).map(([field, count]) => [field, String(count)])
  return { type: 'hash', value: Object.fromEntries(texts) as unknown, ttl }
}

/** Builds the expected snapshot of a string. */
export function text(value: string | number, ttl: KeySnapshot['ttl']): KeySnapshot {
  return { type: 'string', value: String(value), ttl }
}

/** Builds the expected snapshot of a list. */
export function list(...value: readonly string[]): KeySnapshot {
  return { type: 'list', value, ttl: 'none' }
}

/** Builds the expected snapshot of a sorted set. */
export function zset(value: Readonly<Record<string, number>>, ttl: KeySnapshot['ttl'] = 'none'): KeySnapshot {
  return { type: 'zset', value, ttl }
}
