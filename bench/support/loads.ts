/** What locks cost the servers: taken and released, kept alive, waited for. */
import { setTimeout as sleep } from 'node:timers/promises'
import { LOCK } from '../contenders/index.mjs'
import { Worker, Workers } from './processes.js'
import { prove } from './proofs.mjs'
import type { Site } from './site.js'

const HOUR_MS = 3_600_000
/** Locks of which each is renewed every second, unless there are very many: a holder has one core at most. */
const USUAL_TTL_MS = 3_000
const LONG_TTL_MS = 9_000
const VERY_MANY = 50_000
const LOOK_EVERY_MS = 100
const LOOKED_AT_ONCE = 10_000

// A key that is not there has no TTL left.
const SHORTEST = `
local shortest = 1e9
for i = ARGV[1], ARGV[2] - 1 do
  shortest = math.min(shortest, math.max(0, redis.call('pttl', 'loads:' .. i)))
end
return shortest`

function names(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `loads:${i}`)
}

/** What a lock that is taken and released costs. */
export interface PairCost {
  /** Of all nodes together. */
  readonly micros: number
  /** The busiest node's share of it. */
  readonly busiest: number
  /** Executed by all nodes together, those inside scripts included. */
  readonly commands: number
  /** Commands that the clients sent. Fewer than 2 means that pairs shared commands. */
  readonly sent: number
  readonly perSecond: number
}

/** Processes that take and release locks as fast as they can. */
export class Lanes implements AsyncDisposable {
  readonly #site: Site
  readonly #workers: Workers

  private constructor(site: Site, workers: Workers) {
    this.#site = site
    this.#workers = workers
  }

  static async open(site: Site, { processes = 1, pipelining = false } = {}): Promise<Lanes> {
    const workers = new Workers(processes)
    await workers.call(processes, 'lanes', 'open', { contender: { ...LOCK, pipelining }, url: site.url })
    return new Lanes(site, workers)
  }

  async run({ processes = 1, callers, ms }: Traffic): Promise<PairCost> {
    const run = (): Promise<unknown[]> => this.#workers.call(processes, 'lanes', 'run', { callers, ms })
    const { result, micros, commands, seconds } = await this.#site.observe(run)
    const counts = result as readonly { readonly pairs: number; readonly sent: number }[]
    const pairs = sum(counts.map((one) => one.pairs))
    const sent = sum(counts.map((one) => one.sent)) / pairs
    if (callers === 1) prove(sent >= 2, `a lone caller should send 2 commands a pair, but sent ${sent}`)
    const all = sum(micros)
    return {
      micros: all / pairs,
      busiest: Math.max(...micros) / all,
      commands: commands / pairs,
      sent,
      perSecond: pairs / seconds,
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#workers[Symbol.asyncDispose]()
  }
}

interface Traffic {
  readonly processes?: number
  /** Of each process. */
  readonly callers: number
  readonly ms: number
}

/** Locks that stay held although nobody renews them. */
export async function fill(site: Site, count: number): Promise<void> {
  await using holder = new Worker()
  const input = { contender: LOCK, url: site.url, ttlMs: HOUR_MS, names: names(count) }
  await holder.call('held', 'hold', input)
  const keys = sum(await Promise.all(site.nodes.map(async (node) => Number(await node.send('DBSIZE')))))
  prove(keys >= count, `${count} locks should be held, but the server has ${keys} keys`)
}

/** What it takes to keep locks alive. */
export interface Upkeep {
  readonly ttlMs: number
  /** Of all nodes together, for one renewal. */
  readonly micros: number
  /** Sent by the holder in a second. */
  readonly commands: number
  /** How many locks a command renews. */
  readonly batch: number
  /** The smallest part of its time that any lease had left; not looked at in a cluster. */
  readonly left: number
  readonly lost: number
}

/** Holds so many locks for a while. */
export async function upkeep(site: Site, { count, ms }: Watch): Promise<Upkeep> {
  // Of lost leases there would be a warning each.
  await using holder = new Worker(['--no-warnings'])
  const ttlMs = count > VERY_MANY ? LONG_TTL_MS : USUAL_TTL_MS
  const input = { contender: LOCK, url: site.url, ttlMs, names: names(count) }
  await holder.call('held', 'hold', input)
  const kept = holder.call('held', 'keep', { ms }) as Promise<Pick<Upkeep, 'commands'>>
  const { micros, seconds } = await site.observe(() => sleep(ms))
  // Looking costs the server something, too.
  const left = site.isCluster ? NaN : (await leastLeft(site, { count, ms: 2 * ms })) / ttlMs
  const { commands } = await kept
  const lost = Number(await holder.call('held', 'free'))
  const renewals = (count * 1_000) / (ttlMs / 3)
  const perRenewal = sum(micros) / seconds / renewals
  return { ttlMs, micros: perRenewal, commands, batch: renewals / commands, left, lost }
}

interface Watch {
  readonly count: number
  readonly ms: number
}

async function leastLeft({ nodes: [server] }: Site, { count, ms }: Watch): Promise<number> {
  let least = Infinity
  const endAt = performance.now() + ms
  while (performance.now() < endAt) {
    for (let from = 0; from < count; from += LOOKED_AT_ONCE) {
      const found = await server?.send('EVAL', SHORTEST, 0, from, Math.min(count, from + LOOKED_AT_ONCE))
      least = Math.min(least, Number(found))
    }
    await sleep(LOOK_EVERY_MS)
  }
  return least
}

/** What each of so many costs in a second that it waits, on a lock of its own that nobody renews. */
export async function waiting(site: Site, { count, ms }: Watch): Promise<number> {
  await fill(site, count)
  await site.rest(ms / 2)
  await using waiter = new Worker(['--expose-gc'])
  await waiter.call('waiters', 'wait', { contender: LOCK, url: site.url, names: names(count), count })
  const { micros, seconds } = await site.observe(() => sleep(ms))
  return sum(micros) / seconds / count
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
