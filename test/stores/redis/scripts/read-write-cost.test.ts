/** A reader's cost, counted in the commands that its scripts run, does not grow with the number of readers. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { evaluate } from './fixture.ts'
import { UNRESERVED } from './arguments.ts'

const lock = 'catalogue'
const publishArgs = { channel: 'redisson_rwlock:{catalogue}', publish: 'PUBLISH' }
/** Every fifth reader has a longer lease. */
const leaseOf = (i: number) => (i % 5 === 0 ? 60_000 : 30_000)
const ownerOf = (i: number) => `9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:${i}`
const keysOf = (owner: string) => ({ lock, tombstone: `redisson_unlock_latch:{catalogue}:${owner}`, owner })

let server: RedisServer
let connection: Raw

beforeAll(async () => {
  server = await startRedis()
  connection = await raw(server.port)
})
afterAll(async () => {
  await connection[Symbol.asyncDispose]()
  await server.stop()
})

const enter = (i: number, leaseMs = leaseOf(i)) =>
  countCommands(scripts.readAcquire, { ...UNRESERVED, ...keysOf(ownerOf(i)), writer: '', count: 1, leaseMs })
const leave = (i: number) =>
  countCommands(scripts.readRelease, {
    ...keysOf(ownerOf(i)),
    ...publishArgs,
    keepMs: 0,
    ttlRange: '',
    tombstoneMs: 0,
  })
const renew = (i: number) =>
  countCommands(scripts.readRenew, { locks: [lock], ttlMs: 30_000, owners: [ownerOf(i)] })

/** Runs a script and returns the number of commands that it executed. */
async function countCommands<A, R>(definition: ScriptDefinition<A, R>, args: A): Promise<number> {
  await connection.command('CONFIG', 'RESETSTAT')
  await evaluate(connection, definition, args)
  const info = String(await connection.command('INFO', 'commandstats'))
  const calls = [...info.matchAll(/^cmdstat_(?!eval|config|info)\S+?:calls=(\d+)/gm)]
  return calls.reduce((sum, [, count]) => sum + Number(count), 0)
}

async function fill(readers: number): Promise<void> {
  await connection.command('FLUSHALL')
  for (let i = 0; i < readers; i++) await enter(i)
}

test('a read lock script runs at most 15 commands, however many readers there are', async () => {
  const costs: Record<string, number[]> = {}
  for (const readers of [1, 4, 16, 100, 500]) {
    await fill(readers)
    const cost = {
      enter: await enter(9_999, 30_000),
      renew: await renew(9_999),
      leave: await leave(9_999),
      leaveAsLongest: await enter(9_998, 31_000).then(() => leave(9_998)),
    }
    for (const [what, calls] of Object.entries(cost)) (costs[what] ??= []).push(calls)
  }
  for (const [what, calls] of Object.entries(costs)) {
    const [few, many] = [calls.slice(0, 2), calls.slice(2)]
    // Whether a TTL needs extending depends on timing, which can add two commands.
    expect(Math.max(...many), what).toBeLessThanOrEqual(Math.max(...few) + 2)
    expect(Math.max(...calls), what).toBeLessThanOrEqual(15)
  }
  const spread = (calls: readonly number[] = []) => Math.max(...calls) - Math.min(...calls)
  expect(spread(costs['enter'])).toBe(0)
  expect(spread(costs['renew'])).toBeLessThanOrEqual(2)
})

test.for([
  ['in arrival order', (i: number) => i],
  ['in reverse order', (i: number, n: number) => n - 1 - i],
] as const)(
  '500 readers need fewer than 15 Redis commands per release on average when they release %s',
  async ([, readerAt]) => {
    await fill(500)
    let total = 0
    for (let i = 0; i < 500; i++) {
      const calls = await leave(readerAt(i, 500))
      total += calls
    }
    expect(total / 500).toBeLessThan(15)
    expect(await connection.command('EXISTS', lock)).toBe(0)
  },
)

test('releasing a read lock takes fewer than 15 commands when 200 other readers have shorter leases', async () => {
  await fill(0)
  for (let i = 0; i < 200; i++) await enter(i, 2_100_000)
  await enter(9_999, 3_000_000)
  expect(await leave(9_999)).toBeLessThan(15)
})

test("releasing the reader whose lease is much longer than all others shortens the lock's TTL", async () => {
  await fill(0)
  for (let i = 0; i < 200; i++) await enter(i, 30_000)
  await enter(9_999, 3_600_000)
  expect(await leave(9_999)).toBeGreaterThan(200)
  expect(await connection.command('PTTL', lock)).toBeLessThanOrEqual(30_000)
})
