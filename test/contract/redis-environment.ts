import { setTimeout as sleep } from 'node:timers/promises'
import { createHoldfast, type Holdfast } from '../../src/index.ts'
import { RespConnection } from '../support/resp-connection.ts'
import type { Value } from '../support/resp.ts'
import type { RedisServer } from '../support/server.ts'
import type { ClientKind, OpenClient } from './clients.ts'
import { pollUntil } from './concurrency.ts'
import type { Deployment } from './topologies.ts'
import {
  addCleanup,
  closeAfterTest,
  valueWhenStolen,
  type RedisAccess,
  type StoredEntry,
  type Environment,
} from './harness.ts'

const QUIET_MS = 10

type Command = readonly (string | number)[]

/** Returns an environment in which each Holdfast has its own client of the given kind. */
export function redisEnvironment(kind: ClientKind, deployment: Deployment): Environment {
  const admin = new AdminClient(deployment)
  const clients = new WeakMap<Holdfast, OpenClient>()
  const env: Environment = {
    server: redisAccess({ kind, deployment, admin, clients }),
    holdfast: async (options) => {
      const client = await kind.open(deployment.entry)
      addCleanup(() => client.destroy())
      const holdfast = closeAfterTest(env, createHoldfast(client.raw, options))
      clients.set(holdfast, client)
      return holdfast
    },
    now: () => performance.now(),
    advance: async (ms) => {
      await sleep(ms)
    },
    until: pollUntil,
    settled: (promise) => promise,
    operationCount: () => admin.operationCount(),
    read: (key) => read(admin, key),
    writeUnrelatedData: (key, type) =>
      admin.replace(key, type === 'list' ? ['RPUSH', key, 'theirs'] : ['HSET', key, 'item:42', '3']),
    steal: (key, owner, { kind: lock, ttlMs }) =>
      admin.replace(key, writeCommand(key, valueWhenStolen(lock, owner)), ['PEXPIRE', key, ttlMs]),
    remove: async (key) => {
      await admin.sendFor(key, ['DEL', key])
    },
    persist: async (key) => {
      await admin.sendFor(key, ['PERSIST', key])
    },
    [Symbol.asyncDispose]: () => admin.close(),
  }
  return env
}

interface RedisAccessDependencies {
  readonly kind: ClientKind
  readonly deployment: Deployment
  readonly admin: AdminClient
  readonly clients: WeakMap<Holdfast, OpenClient>
}

function redisAccess({ kind, deployment, admin, clients }: RedisAccessDependencies): RedisAccess {
  return {
    hasSentinelTraffic: deployment.hasSentinelTraffic,
    hidesInfo: deployment.hidesInfo,
    command: (name, key, ...rest) => admin.sendFor(key, [name, key, ...rest]),
    onAllPrimaries: (...args) => admin.onAllPrimaries(args),
    subscriberCount: (channel) => admin.subscriberCount(channel),
    channels: (pattern) => admin.channels(pattern),
    openSubscriber: async () => {
      const client = await kind.openSubscriber(deployment.entry)
      if (client === undefined) return undefined
      addCleanup(() => {
        client.destroy()
      })
      return client.raw
    },
    destroyClient: (holdfast) => clients.get(holdfast)?.destroy(),
    newHoldfastOnSameClient: (holdfast) => createHoldfast(clients.get(holdfast)?.raw as object),
  }
}

/** Direct connections to every server, for inspecting and changing data without Holdfast. */
class AdminClient {
  readonly #deployment: Deployment
  /** Each is opened on first use, because most tests need only one. */
  readonly #connections = new Map<RedisServer, Promise<RespConnection>>()

  constructor(deployment: Deployment) {
    this.#deployment = deployment
  }

  async #send(server: RedisServer, command: Command): Promise<Value> {
    const connection = this.#connections.get(server) ?? RespConnection.open(server.port, server.access)
    this.#connections.set(server, connection)
    return (await connection).send(...command)
  }

  /** Sends a command to the primary that owns the key. */
  sendFor(key: string, command: Command): Promise<Value> {
    const primary = this.#deployment.primaries[this.#deployment.primaryIndexOf(key)]
    if (primary === undefined) throw new Error(`no primary serves the key ${key}`)
    return this.#send(primary, command)
  }

  /** Replaces the key in a transaction, so that no client sees it missing. */
  async replace(key: string, ...commands: readonly Command[]): Promise<void> {
    const steps = [['MULTI'], ['DEL', key], ...commands, ['EXEC']]
    await Promise.all(steps.map((args) => this.sendFor(key, args)))
  }

  onAllPrimaries(args: Command): Promise<readonly Value[]> {
    return Promise.all(this.#deployment.primaries.map((server) => this.#send(server, args)))
  }

  /**
   * Returns the operation count once it is stable, because an earlier test may still have commands in flight.
   */
  async operationCount(): Promise<number> {
    for (let count = await this.#scriptCount(); ;) {
      await sleep(QUIET_MS)
      const again = await this.#scriptCount()
      if (again === count) return count
      count = again
    }
  }

  /** Counts script calls. A retry after NOSCRIPT is not counted twice. */
  async #scriptCount(): Promise<number> {
    const infos = await this.onAllPrimaries(['INFO', 'commandstats', 'errorstats'])
    return infos.map((info) => countScriptCalls(String(info))).reduce((sum, count) => sum + count, 0)
  }

  async subscriberCount(channel: string): Promise<number> {
    const kinds = ['NUMSUB', 'SHARDNUMSUB']
    const replies = this.#deployment.pubSubNodes.flatMap((server) =>
      kinds.map((kind) => this.#send(server, ['PUBSUB', kind, channel])),
    )
    const counts = (await Promise.all(replies)) as readonly (readonly Value[])[]
    return counts.reduce((sum, [, count]) => sum + Number(count), 0)
  }

  async channels(pattern: string): Promise<readonly string[]> {
    const kinds = ['CHANNELS', 'SHARDCHANNELS']
    const replies = this.#deployment.pubSubNodes.flatMap((server) =>
      kinds.map((kind) => this.#send(server, ['PUBSUB', kind, pattern])),
    )
    return ((await Promise.all(replies)) as readonly string[][]).flat().sort()
  }

  async close(): Promise<void> {
    for (const connection of this.#connections.values()) (await connection).close()
  }
}

function countScriptCalls(info: string): number {
  const calls = [...info.matchAll(/^cmdstat_eval(?:sha)?:calls=(\d+)/gm)]
  const all = calls.reduce((sum, [, count]) => sum + Number(count), 0)
  return all - Number(/^errorstat_NOSCRIPT:count=(\d+)/m.exec(info)?.[1] ?? 0)
}

function writeCommand(key: string, value: unknown): (string | number)[] {
  if (typeof value === 'string') return ['SET', key, value]
  return ['HSET', key, ...Object.entries(value as Record<string, string | number>).flat()]
}

async function read(admin: AdminClient, key: string): Promise<StoredEntry | undefined> {
  const send = (name: string, ...args: Command) => admin.sendFor(key, [name, key, ...args])
  const [type, ttlMs] = await Promise.all([send('TYPE'), send('PTTL').then(Number)])
  if (type === 'none' || ttlMs === -2) return undefined
  if (type === 'string') return { value: await send('GET'), ttlMs }
  if (type === 'list') return { value: await send('LRANGE', 0, -1), ttlMs }
  return { value: parseHash(await send('HGETALL')), ttlMs }
}

function parseHash(flat: unknown): Record<string, unknown> {
  const args = Array.isArray(flat) ? flat.map(String) : []
  const entries = args.flatMap((field, i) => (i % 2 === 0 ? [[field, parseCount(args[i + 1])] as const] : []))
  return Object.fromEntries(entries)
}

function parseCount(value: string | undefined): unknown {
  return value !== undefined && /^\d+$/.test(value) ? Number(value) : value
}
