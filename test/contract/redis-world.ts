import { setTimeout as sleep } from 'node:timers/promises'
import { Holdfast } from '../../src/index.js'
import { eventually } from '../support/eventually.js'
import { Link } from '../support/link.js'
import type { Value } from '../support/resp.js'
import type { RedisServer } from '../support/server.js'
import type { ClientKind, OpenClient } from './clients.js'
import { Stock } from './stock.js'
import type { Deployment } from './topologies.js'
import { atEnd, closeLater, takenAs, type RealServer, type Stored, type World } from './world.js'

const QUIET_MS = 10

type Words = readonly (string | number)[]

/** Real servers and a client library. */
export async function redisWorld(kind: ClientKind, start: () => Promise<Deployment>): Promise<World> {
  const deployment = await start()
  const view = await View.of(deployment)
  const stock = new Stock(kind, deployment.entry)
  const clients = new WeakMap<Holdfast, OpenClient>()
  const world: World = {
    server: realServer({ kind, deployment, view, stock, clients }),
    prepare: (count) => stock.prepare(count),
    holdfast: async (options) => {
      const client = await stock.take()
      try {
        const holdfast = closeLater(world, new Holdfast(client.raw, options), () => {
          stock.giveBack(client)
        })
        clients.set(holdfast, client)
        return holdfast
      } catch (error) {
        // Bad options: nobody has used it.
        stock.giveBack(client)
        throw error
      }
    },
    now: () => performance.now(),
    pass: async (ms) => {
      await sleep(ms)
    },
    until: eventually,
    settled: (promise) => promise,
    operations: () => view.operations(),
    read: (key) => read(view.linkOf(key), key),
    storeData: (key, type) =>
      view.replace(key, type === 'list' ? ['RPUSH', key, 'theirs'] : ['HSET', key, 'item:42', '3']),
    take: (key, owner, { kind: lock, ttlMs }) =>
      view.replace(key, written(key, takenAs(lock, owner)), ['PEXPIRE', key, ttlMs]),
    remove: async (key) => {
      await view.linkOf(key).send('DEL', key)
    },
    persist: async (key) => {
      await view.linkOf(key).send('PERSIST', key)
    },
    end: async () => {
      stock.close()
      view.close()
      await deployment[Symbol.asyncDispose]()
    },
  }
  return world
}

interface Parts {
  readonly kind: ClientKind
  readonly deployment: Deployment
  readonly view: View
  readonly stock: Stock
  readonly clients: WeakMap<Holdfast, OpenClient>
}

function realServer({ kind, deployment, view, stock, clients }: Parts): RealServer {
  return {
    chatty: deployment.chatty,
    hidesInfo: deployment.hidesInfo,
    command: (name, key, ...rest) => view.linkOf(key).send(name, key, ...rest),
    everywhere: (...words) => view.everywhere(words),
    listeners: (channel) => view.listeners(channel),
    channels: (pattern) => view.channels(pattern),
    forMessages: async () => {
      const client = await kind.openForMessages(deployment.entry)
      if (client === undefined) return undefined
      atEnd(() => {
        client.destroy()
      })
      return client.raw
    },
    cut: (holdfast) => {
      const client = clients.get(holdfast)
      if (client !== undefined) stock.cut(client)
    },
    again: (holdfast) => new Holdfast(clients.get(holdfast)?.raw as object),
  }
}

/** Connections of our own to every server. */
class View {
  readonly #deployment: Deployment
  readonly #links: readonly Link[]
  readonly #listening: readonly Link[]

  private constructor(deployment: Deployment, links: readonly Link[], listening: readonly Link[]) {
    this.#deployment = deployment
    this.#links = links
    this.#listening = listening
  }

  static async of(deployment: Deployment): Promise<View> {
    const open = (servers: readonly RedisServer[]): Promise<readonly Link[]> =>
      Promise.all(servers.map(({ port, access }) => Link.open(port, access)))
    return new View(deployment, await open(deployment.primaries), await open(deployment.listening))
  }

  linkOf(key: string): Link {
    const link = this.#links[this.#deployment.placeOf(key)]
    if (link === undefined) throw new Error(`nobody has ${key}`)
    return link
  }

  /** In one step: nobody finds the key gone in between. */
  async replace(key: string, ...commands: readonly Words[]): Promise<void> {
    const link = this.linkOf(key)
    const steps = [['MULTI'], ['DEL', key], ...commands, ['EXEC']]
    await Promise.all(steps.map((words) => link.send(...words)))
  }

  everywhere(words: Words): Promise<readonly Value[]> {
    return Promise.all(this.#links.map((link) => link.send(...words)))
  }

  /** What was run when all is quiet: a test before may have left something to be done. */
  async operations(): Promise<number> {
    for (let count = await this.#scripts(); ;) {
      await sleep(QUIET_MS)
      const again = await this.#scripts()
      if (again === count) return count
      count = again
    }
  }

  /** One that a server had to be given the text of counts once; commands of the server's own that do the same count, too. */
  async #scripts(): Promise<number> {
    const infos = await this.everywhere(['INFO', 'commandstats', 'errorstats'])
    return infos.map((info) => scriptsIn(String(info))).reduce((sum, count) => sum + count, 0)
  }

  async listeners(channel: string): Promise<number> {
    const kinds = ['NUMSUB', 'SHARDNUMSUB']
    const asked = this.#listening.flatMap((link) => kinds.map((kind) => link.send('PUBSUB', kind, channel)))
    const counts = (await Promise.all(asked)) as readonly (readonly Value[])[]
    return counts.reduce((sum, [, count]) => sum + Number(count), 0)
  }

  async channels(pattern: string): Promise<readonly string[]> {
    const kinds = ['CHANNELS', 'SHARDCHANNELS']
    const asked = this.#listening.flatMap((link) => kinds.map((kind) => link.send('PUBSUB', kind, pattern)))
    return ((await Promise.all(asked)) as readonly string[][]).flat().sort()
  }

  close(): void {
    for (const link of [...this.#links, ...this.#listening]) link.close()
  }
}

function scriptsIn(info: string): number {
  const calls = [...info.matchAll(/^cmdstat_(?:eval(?:sha)?|delifeq|delex):calls=(\d+)/gm)]
  const all = calls.reduce((sum, [, count]) => sum + Number(count), 0)
  return all - Number(/^errorstat_NOSCRIPT:count=(\d+)/m.exec(info)?.[1] ?? 0)
}

function written(key: string, value: unknown): (string | number)[] {
  if (typeof value === 'string') return ['SET', key, value]
  return ['HSET', key, ...Object.entries(value as Record<string, string | number>).flat()]
}

async function read(link: Link, key: string): Promise<Stored | undefined> {
  const type = await link.send('TYPE', key)
  const ttlMs = Number(await link.send('PTTL', key))
  if (type === 'none' || ttlMs === -2) return undefined
  if (type === 'string') return { value: await link.send('GET', key), ttlMs }
  if (type === 'list') return { value: await link.send('LRANGE', key, 0, -1), ttlMs }
  return { value: pairs(await link.send('HGETALL', key)), ttlMs }
}

function pairs(flat: unknown): Record<string, unknown> {
  const words = Array.isArray(flat) ? flat.map(String) : []
  const entries = words.flatMap((field, i) => (i % 2 === 0 ? [[field, countOr(words[i + 1])] as const] : []))
  return Object.fromEntries(entries)
}

function countOr(value: string | undefined): unknown {
  return value !== undefined && /^\d+$/.test(value) ? Number(value) : value
}
