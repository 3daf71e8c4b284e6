/** The coordinator's admin client for a Redis server. It bypasses the proxies and reconnects after a restart. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Link } from '../test/support/link.js'
import type { Value } from '../test/support/resp.js'
import type { Holder, RemainingKey } from './history.js'
import { now } from './journal.js'
import type { LinkType, Overseer } from './shape.js'
import type { Thing } from './things.js'

/** A Lua function that returns the unexpired permit IDs, both hex-encoded and raw. */
const IDS = `
local function ids()
  local time = redis.call('time')
  local now = time[1] * 1000 + math.floor(time[2] / 1000)
  local found = redis.call('zrangebyscore', KEYS[2], '(' .. string.format('%.0f', now), '+inf')
  local hex = {}
  for i, id in ipairs(found) do
    hex[i] = string.gsub(id, '.', function(byte) return string.format('%02x', string.byte(byte)) end)
  end
  return hex, found
end`

/** A script that removes a lock of any kind, or returns a semaphore's permits, and replies with the holders. */
const TAKE_AWAY = `${IDS}
local kind = redis.call('type', KEYS[1]).ok
local fields = {}
if ARGV[1] == 'permits' then
  local hex, raw = ids()
  for _, id in ipairs(raw) do
    redis.call('zrem', KEYS[2], id)
    redis.call('incr', KEYS[1])
  end
  return hex
elseif kind == 'hash' then fields = redis.call('hkeys', KEYS[1])
elseif kind == 'string' then fields = {redis.call('get', KEYS[1])} end
redis.call('del', KEYS[1])
return fields`

/**
 * A script that replies with field and count pairs, then for a fair lock an empty string and the queue. A
 * reader whose first hold has expired gets the count 0.
 */
export const LOOK = `${IDS}
local kind = redis.call('type', KEYS[1]).ok
local told = {}
if ARGV[1] == 'permits' then
  for _, id in ipairs((ids())) do told[#told + 1] = id; told[#told + 1] = '1' end
elseif kind == 'hash' then
  local fields = redis.call('hgetall', KEYS[1])
  for i = 1, #fields, 2 do
    local field, count = fields[i], fields[i + 1]
    local reads = ARGV[1] == 'read-write' and not string.find(field, ':write$')
    if reads and redis.call('exists', ARGV[2] .. ':' .. field .. ':rwlock_timeout:1') == 0 then count = '0' end
    if field ~= 'mode' then told[#told + 1] = field; told[#told + 1] = count end
  end
elseif kind == 'string' then told = {redis.call('get', KEYS[1]), '1'} end
if ARGV[1] == 'fair' then
  told[#told + 1] = ''
  for _, owner in ipairs(redis.call('lrange', KEYS[3], 0, -1)) do told[#told + 1] = owner end
end
return told`

const LIST = `
local semaphores, told = {}, {}
for _, name in ipairs(ARGV) do semaphores[name] = true end
for _, key in ipairs(redis.call('keys', '*')) do
  local value = semaphores[key] and redis.call('get', key)
  for _, word in ipairs({key, tostring(redis.call('pttl', key)), value or ''}) do told[#told + 1] = word end
end
return told`

const INSIST_MS = 10_000
const AGAIN_MS = 50

type Command = readonly (string | number)[]

/** The holders and queued waiters of a lock, as stored on the server. */
export interface View {
  readonly holders: readonly Holder[]
  readonly queue: readonly string[]
}

export class Control implements Overseer {
  readonly port: number
  readonly #limitMs: number | undefined
  #link: Promise<Link> | undefined

  /** `timeoutMs` limits the wait for each reply. Undefined means no limit. */
  constructor(port: number, limitMs?: number) {
    this.port = port
    this.#limitMs = limitMs
  }

  /** Sends a command. Rejects if the server is down or times out; the next command reconnects. */
  send(...command: Command): Promise<Value> {
    return this.#ask(command, this.#limitMs)
  }

  async #ask(command: Command, limit: number | undefined): Promise<Value> {
    const opening = (this.#link ??= Link.open(this.port))
    let late: NodeJS.Immediate | undefined
    // A reply may have arrived while this process was busy, so let pending I/O run before timing out.
    const judge = (): void => {
      late = setImmediate(() => {
        this.#drop(opening)
      })
    }
    const timer = limit === undefined ? undefined : setTimeout(judge, limit)
    try {
      return await (await opening).send(...command)
    } catch (error) {
      this.#drop(opening)
      throw error
    } finally {
      clearTimeout(timer)
      clearImmediate(late)
    }
  }

  /**
   * Retries an idempotent command until it gets a reply. Sentinels close all connections of a server that they
   * demote.
   */
  insist(...command: Command): Promise<Value> {
    return this.#persist(command, this.#limitMs)
  }

  async #persist(command: Command, limit: number | undefined): Promise<Value> {
    const endAt = now() + INSIST_MS
    for (;;) {
      try {
        return await this.#ask(command, limit)
      } catch (error) {
        if (now() >= endAt) {
          const what = `${String(this.port)} did not reply to ${String(command[0])} (${String(error)})`
          throw new Error(`the server on port ${what}`, { cause: error })
        }
        await sleep(AGAIN_MS)
      }
    }
  }

  async version(): Promise<string> {
    const info = String(await this.insist('INFO', 'server'))
    const valkey = /^valkey_version:(\S+)/m.exec(info)?.[1]
    return valkey === undefined
      ? `Redis ${/^redis_version:(\S+)/m.exec(info)?.[1] ?? ''}`
      : `Valkey ${valkey}`
  }

  async revive(): Promise<void> {
    await this.send('PING').catch(() => undefined)
  }

  async flushScripts(): Promise<void> {
    await this.revive()
    await this.insist('SCRIPT', 'FLUSH')
  }

  async look(thing: Thing): Promise<View> {
    return viewOf(await this.send('EVAL', LOOK, ...wordsOf(thing)))
  }

  async takeAway(thing: Thing): Promise<readonly string[]> {
    await this.revive()
    const { holders } = viewOf(await this.insist('EVAL', LOOK, ...wordsOf(thing)))
    const words = ['EVAL', TAKE_AWAY, ...wordsOf(thing)]
    try {
      return texts(await this.send(...words))
    } catch {
      // The script may have run, so also report the holders that were seen before it.
      return [...holders.map(({ field }) => field), ...texts(await this.insist(...words))]
    }
  }

  async killLinks(type: LinkType): Promise<void> {
    await this.revive()
    const own = String(await this.insist('CLIENT', 'ID'))
    const lines = String(await this.insist('CLIENT', 'LIST', 'TYPE', type)).split('\n')
    for (const line of lines) {
      const id = /\bid=(\d+)/.exec(line)?.[1]
      if (id === undefined || id === own) continue
      await this.insist('CLIENT', 'KILL', 'ID', id)
    }
  }

  /** Lists all keys. There can be tens of thousands, so this uses a longer timeout. */
  async keys(locks: readonly Thing[]): Promise<RemainingKey[]> {
    const semaphores = locks.filter(({ kind }) => kind === 'permits').map(({ name }) => name)
    const words = texts(await this.#persist(['EVAL', LIST, 0, ...semaphores], INSIST_MS))
    return words.flatMap((key, i) =>
      i % 3 === 0 ? [{ key, ttlMs: Number(words[i + 1]), value: words[i + 2] || undefined }] : [],
    )
  }

  /** Lists the subscribed channels, except those of the Sentinels. */
  async channels(): Promise<readonly string[]> {
    const plain = texts(await this.insist('PUBSUB', 'CHANNELS'))
    const sharded = texts(await this.insist('PUBSUB', 'SHARDCHANNELS'))
    return [...plain, ...sharded].filter((channel) => !channel.startsWith('__sentinel__'))
  }

  close(): void {
    if (this.#link !== undefined) this.#drop(this.#link)
  }

  #drop(opening: Promise<Link>): void {
    if (this.#link === opening) this.#link = undefined
    opening.then(
      (link) => {
        link.close()
      },
      () => undefined,
    )
  }
}

/** Returns the admin clients that are connected to Redis servers. */
export function controlsIn(overseers: readonly Overseer[]): readonly Control[] {
  return overseers.filter((overseer) => overseer instanceof Control)
}

/** Parses the reply of `SNAPSHOT_SCRIPT`. */
export function viewOf(reply: Value): View {
  const words = texts(reply)
  const end = words.indexOf('')
  const pairs = end < 0 ? words : words.slice(0, end)
  return {
    holders: pairs.flatMap((field, i) => (i % 2 === 0 ? [{ field, count: Number(words[i + 1]) }] : [])),
    queue: end < 0 ? [] : words.slice(end + 1),
  }
}

/** Returns the key count, keys and arguments for `SNAPSHOT_SCRIPT`. */
export function wordsOf({ name, kind }: Thing): (string | number)[] {
  return [3, name, `{${name}}:timeout`, `redisson_lock_queue:{${name}}`, kind, `{${name}}`]
}

/** Converts an array reply to strings. Any other reply gives an empty list. */
export function texts(value: Value): string[] {
  return Array.isArray(value) ? value.map(String) : []
}
