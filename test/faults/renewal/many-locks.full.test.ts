/** Renewal of many locks: batching, cluster slots and repeated disruptions. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Holdfast, Lease } from '../../../src/index.ts'
import { currentSimulation } from '../../sim/core/simulation.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { untilMoreEvents, SHORT_LEASE_MS } from '../support/helpers.ts'
import { keysOf, sends, loadScripts } from '../support/requests.ts'

simulateEachTest()

function acquireAll(holdfast: Holdfast, names: readonly string[]): Promise<readonly Lease[]> {
  return Promise.all(names.map((name) => holdfast.lock(name).acquire()))
}

function names(count: number, end = ''): readonly string[] {
  return Array.from({ length: count }, (_, index) => `name:${index}${end}`)
}

const SHORTEST_TTL = `
local shortest = math.huge
for _, key in ipairs(redis.call('KEYS', ARGV[1])) do
  shortest = math.min(shortest, redis.call('PTTL', key))
end
return shortest`

/** Returns the smallest TTL among the locks. */
async function shortestTtl(fixture: RedisFixture): Promise<number> {
  return Number(await fixture.command('EVAL', SHORTEST_TTL, 0, 'name:*'))
}

test('fault 13: 2,000 locks are renewed in time, in batches of at most 100', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: 1_500 }, fixture.ioredis({ port: proxy.port }))
  const leases = await acquireAll(holdfast, names(2_000))
  // A burst is granted in any order, and a round of renewals ends with the latest grant.
  const latest = leases.reduce((a, b) => (a.remaining > b.remaining ? a : b))
  for (let period = 0; period < 4; period++) {
    await untilMoreEvents(renewed, latest.lock, 1)
    expect(await shortestTtl(fixture)).toBeGreaterThan(0)
  }
  expect(lost).toEqual([])
  expect(leases.every(({ held }) => held)).toBe(true)
  const batches = proxy.requests.filter(sends('renew')).map((request) => keysOf(request).length)
  expect(Math.max(...batches)).toBeLessThanOrEqual(100)
  // A full round takes 20 batches. Some rounds are split because the locks were acquired at different times.
  const keys = batches.reduce((sum, size) => sum + size, 0)
  expect(keys).toBeGreaterThanOrEqual(4 * 1_900)
  expect(keys / batches.length).toBeGreaterThan(25)
})

test('fault 14: locks in different slots are renewed when a standalone client connects to a cluster node', async () => {
  await using fixture = await openFixture(['--cluster-enabled', 'yes'])
  await fixture.command('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383)
  await fixture.untilServerReplies(/state:ok/, 'CLUSTER', 'INFO')
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  for (const client of [fixture.ioredis(), await fixture.nodeRedis()]) {
    const holdfast = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }, client)
    const leases = await acquireAll(holdfast, names(50))
    const before = renewed.length
    await untilMoreEvents(renewed, 'name:49', 4)
    expect(lost).toEqual([])
    expect(leases.every(({ held }) => held)).toBe(true)
    expect(new Set(renewed.slice(before).map(({ lock }) => lock)).size).toBe(50)
    expect(await shortestTtl(fixture)).toBeGreaterThan(0)
    expect(await Promise.all(leases.map((lease) => lease.release()))).toEqual(leases.map(() => 'released'))
  }
})

/** Each disruption ends within one renewal period. */
const DISRUPTIONS: readonly ((fixture: RedisFixture) => Promise<unknown>)[] = [
  (fixture) => fixture.command('CLIENT', 'PAUSE', 200, 'WRITE'),
  (fixture) => fixture.command('CLIENT', 'PAUSE', 200, 'ALL'),
  (fixture) => fixture.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes'),
  (fixture) => fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub'),
  (fixture) => fixture.command('SCRIPT', 'FLUSH'),
  async (fixture) => {
    fixture.server.pause()
    await sleep(200)
    fixture.server.resume()
  },
]

test('fault 16: no lock is lost during a series of brief pauses, disconnects and script flushes', async () => {
  await using fixture = await openFixture()
  const lost = fixture.record('holdfast:lost')
  const failed = fixture.record('holdfast:renew:failed')
  const renewed = fixture.record('holdfast:renew:ok')
  const options = { lockWatchdogTimeout: 2_000 }
  const holdfasts = [
    fixture.holdfast(options),
    fixture.holdfast(options, fixture.ioredis()),
    fixture.holdfast(options, await fixture.nodeRedis()),
  ]
  const all: Lease[] = []
  for (const [index, holdfast] of holdfasts.entries()) {
    all.push(...(await acquireAll(holdfast, names(60, `:${index}`))))
    // Stagger the instances so that a renewal is always due soon.
    await sleep(220)
  }
  const random = currentSimulation().random('disruptions')
  const log: string[] = []
  while (log.length < 3 * DISRUPTIONS.length) {
    const kind = log.length % DISRUPTIONS.length
    await DISRUPTIONS[kind]?.(fixture)
    await sleep(random.between(0, 299))
    const slack = Math.min(...renewed.map((event) => event.slack))
    log.push(
      `${kind}: shortest TTL ${await shortestTtl(fixture)}, least slack ${slack}, failed ${failed.length}`,
    )
    expect(lost, log.join('\n')).toEqual([])
  }
  // Wait one full lease time, so that any undetected failure turns into a loss.
  await untilMoreEvents(renewed, 'name:59:0', 3)
  expect(await shortestTtl(fixture), log.join('\n')).toBeGreaterThan(0)
  expect(renewed.length).toBeGreaterThan(180)
  expect(lost, log.join('\n')).toEqual([])
  expect(all.every(({ held }) => held)).toBe(true)
})
