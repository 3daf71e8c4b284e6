/** The coordinator's admin client for a Redis server. It bypasses the proxies and reconnects after a restart. */
import { setTimeout as sleep } from 'node:timers/promises'
import { RespConnection } from '../../../test/support/resp-connection.ts'
import type { Value } from '../../../test/support/resp.ts'
import type { Holder, RemainingKey } from '../../history/events.ts'
import { now } from '../../history/journal.ts'
import type { ConnectionType, AdminClient } from '../topology.ts'
import type { LockSpec } from '../../workloads/lock-specs.ts'

/** A Lua function that returns the unexpired permit IDs, both hex-encoded and raw. */
const PERMIT_IDS_LUA = `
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

/**
 * A Lua script that force-releases a lock of any kind, or all permits of a semaphore. It returns the removed
 * holders.
 */
const FORCE_RELEASE_SCRIPT = `${PERMIT_IDS_LUA}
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
 * A Lua script that reads a lock's state. The reply lists each holder's field and hold count; an expired
 * reader has the count 0. For a fair lock, an empty string and the queued owners follow.
 */
export const SNAPSHOT_SCRIPT = `${PERMIT_IDS_LUA}
local kind = redis.call('type', KEYS[1]).ok
local reply = {}
if ARGV[1] == 'permits' then
  for _, id in ipairs((ids())) do reply[#reply + 1] = id; reply[#reply + 1] = '1' end
elseif kind == 'hash' then
  local fields = redis.call('hgetall', KEYS[1])
  for i = 1, #fields, 2 do
    local field, count = fields[i], fields[i + 1]
    local reads = ARGV[1] == 'read-write' and not string.find(field, ':write$')
    if reads and redis.call('exists', ARGV[2] .. ':' .. field .. ':rwlock_timeout:1') == 0 then count = '0' end
    if field ~= 'mode' then reply[#reply + 1] = field; reply[#reply + 1] = count end
  end
elseif kind == 'string' then reply = {redis.call('get', KEYS[1]), '1'} end
if ARGV[1] == 'fair' then
  reply[#reply + 1] = ''
  for _, owner in ipairs(redis.call('lrange', KEYS[3], 0, -1)) do reply[#reply + 1] = owner end
end
return reply`

/** Takes a cursor and the names of the semaphores. Returns the next cursor, and each key with its TTL and value. */
const LIST_KEYS_SCRIPT = `
local page = redis.call('scan', ARGV[1], 'count', 1000)
local semaphores, reply = {}, {page[1]}
for i = 2, #ARGV do semaphores[ARGV[i]] = true end
for _, key in ipairs(page[2]) do
  local value = semaphores[key] and redis.call('get', key)
  if string.find(key, ':reservation$') then
    value = redis.call('type', key).ok == 'hash' and redis.call('hget', key, 'waiter') or redis.call('get', key)
  end
  for _, word in ipairs({key, tostring(redis.call('pttl', key)), value or ''}) do reply[#reply + 1] = word end
end
return reply`

const RETRY_TIMEOUT_MS = 10_000
const RETRY_DELAY_MS = 50

type Command = readonly (string | number)[]

/** The holders and queued waiters of a lock, as stored on the server. */
export interface LockState {
  readonly holders: readonly Holder[]
  readonly queue: readonly string[]
}

export class RedisAdmin implements AdminClient {
  readonly port: number
  readonly #timeoutMs: number | undefined
  #connection: Promise<RespConnection> | undefined

  /** `timeoutMs` limits the wait for each reply. Undefined means no limit. */
  constructor(port: number, timeoutMs?: number) {
    this.port = port
    this.#timeoutMs = timeoutMs
  }

  /** Sends a command. Rejects if the server is down or times out; the next command reconnects. */
  send(...command: Command): Promise<Value> {
    return this.#request(command, this.#timeoutMs)
  }

  async #request(command: Command, timeoutMs: number | undefined): Promise<Value> {
    const connectionPromise = (this.#connection ??= RespConnection.open(this.port))
    let timeoutImmediate: NodeJS.Immediate | undefined
    // A reply may have arrived while this process was busy, so let pending I/O run before timing out.
    const onTimeout = (): void => {
      timeoutImmediate = setImmediate(() => {
        this.#dropConnection(connectionPromise)
      })
    }
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs)
    try {
      return await (await connectionPromise).send(...command)
    } catch (error) {
      this.#dropConnection(connectionPromise)
      throw error
    } finally {
      clearTimeout(timer)
      clearImmediate(timeoutImmediate)
    }
  }

  /**
   * Sends an idempotent command, and retries until the server replies. Retries are needed even on a running
   * server, because Sentinels close all connections of a server that they demote.
   */
  sendWithRetry(...command: Command): Promise<Value> {
    return this.#retry(command, this.#timeoutMs)
  }

  async #retry(command: Command, timeoutMs: number | undefined): Promise<Value> {
    const endAt = now() + RETRY_TIMEOUT_MS
    for (;;) {
      try {
        return await this.#request(command, timeoutMs)
      } catch (error) {
        if (now() >= endAt) {
          const details = `${String(this.port)} did not reply to ${String(command[0])} (${String(error)})`
          throw new Error(`the server on port ${details}`, { cause: error })
        }
        await sleep(RETRY_DELAY_MS)
      }
    }
  }

  async version(): Promise<string> {
    const info = String(await this.sendWithRetry('INFO', 'server'))
    const valkeyVersion = /^valkey_version:(\S+)/m.exec(info)?.[1]
    return valkeyVersion === undefined
      ? `Redis ${/^redis_version:(\S+)/m.exec(info)?.[1] ?? ''}`
      : `Valkey ${valkeyVersion}`
  }

  async dropStaleConnection(): Promise<void> {
    await this.send('PING').catch(() => undefined)
  }

  async flushScripts(): Promise<void> {
    await this.dropStaleConnection()
    await this.sendWithRetry('SCRIPT', 'FLUSH')
  }

  async snapshot(spec: LockSpec): Promise<LockState> {
    return parseSnapshot(await this.send('EVAL', SNAPSHOT_SCRIPT, ...snapshotArgs(spec)))
  }

  async forceRelease(spec: LockSpec): Promise<readonly string[]> {
    await this.dropStaleConnection()
    const { holders } = parseSnapshot(
      await this.sendWithRetry('EVAL', SNAPSHOT_SCRIPT, ...snapshotArgs(spec)),
    )
    const command = ['EVAL', FORCE_RELEASE_SCRIPT, ...snapshotArgs(spec)]
    try {
      return toStrings(await this.send(...command))
    } catch {
      // The script may have run even though its reply was lost. The retry would then find no holders to
      // remove, so also return the holders that were read before the first attempt.
      return [...holders.map(({ field }) => field), ...toStrings(await this.sendWithRetry(...command))]
    }
  }

  async killConnections(type: ConnectionType): Promise<void> {
    await this.dropStaleConnection()
    const ownClientId = String(await this.sendWithRetry('CLIENT', 'ID'))
    const lines = String(await this.sendWithRetry('CLIENT', 'LIST', 'TYPE', type)).split('\n')
    for (const line of lines) {
      const id = /\bid=(\d+)/.exec(line)?.[1]
      if (id === undefined || id === ownClientId) continue
      await this.sendWithRetry('CLIENT', 'KILL', 'ID', id)
    }
  }

  /**
   * Lists all keys, a page at a time. A long run leaves hundreds of thousands, and one script for all of them would
   * outlast the timeout of a snapshot, which closes the shared connection.
   */
  async keys(locks: readonly LockSpec[]): Promise<RemainingKey[]> {
    const semaphores = locks.filter(({ kind }) => kind === 'permits').map(({ name }) => name)
    // SCAN may return a key twice.
    const keys = new Map<string, RemainingKey>()
    let cursor = '0'
    do {
      const command = ['EVAL', LIST_KEYS_SCRIPT, 0, cursor, ...semaphores]
      const [nextCursor = '0', ...page] = toStrings(await this.#retry(command, RETRY_TIMEOUT_MS))
      for (const [i, key] of page.entries())
        if (i % 3 === 0) keys.set(key, { key, ttlMs: Number(page[i + 1]), value: page[i + 2] || undefined })
      cursor = nextCursor
    } while (cursor !== '0')
    return [...keys.values()]
  }

  /** Lists the subscribed channels, except those of the Sentinels. */
  async channels(): Promise<readonly string[]> {
    const plainChannels = toStrings(await this.sendWithRetry('PUBSUB', 'CHANNELS'))
    const shardedChannels = toStrings(await this.sendWithRetry('PUBSUB', 'SHARDCHANNELS'))
    return [...plainChannels, ...shardedChannels].filter((channel) => !channel.startsWith('__sentinel__'))
  }

  close(): void {
    if (this.#connection !== undefined) this.#dropConnection(this.#connection)
  }

  #dropConnection(connectionPromise: Promise<RespConnection>): void {
    if (this.#connection === connectionPromise) this.#connection = undefined
    connectionPromise.then(
      (connection) => {
        connection.close()
      },
      () => undefined,
    )
  }
}

/** Returns the admin clients that are connected to Redis servers. */
export function redisAdmins(admins: readonly AdminClient[]): readonly RedisAdmin[] {
  return admins.filter((admin) => admin instanceof RedisAdmin)
}

/** Parses the reply of `SNAPSHOT_SCRIPT`. */
export function parseSnapshot(reply: Value): LockState {
  const items = toStrings(reply)
  const separatorIndex = items.indexOf('')
  const holderItems = separatorIndex < 0 ? items : items.slice(0, separatorIndex)
  return {
    holders: holderItems.flatMap((field, i) => (i % 2 === 0 ? [{ field, count: Number(items[i + 1]) }] : [])),
    queue: separatorIndex < 0 ? [] : items.slice(separatorIndex + 1),
  }
}

/** Returns the key count, keys and arguments for `SNAPSHOT_SCRIPT`. */
export function snapshotArgs({ name, kind }: LockSpec): (string | number)[] {
  return [3, name, `{${name}}:timeout`, `redisson_lock_queue:{${name}}`, kind, `{${name}}`]
}

/** Converts an array reply to strings. Any other reply gives an empty list. */
export function toStrings(value: Value): string[] {
  return Array.isArray(value) ? value.map(String) : []
}
