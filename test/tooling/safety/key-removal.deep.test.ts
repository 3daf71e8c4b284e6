/** Tests that the data-loss faults record exactly the holders that they removed. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import type { CoordinatorEvent } from '../../../safety/history/events.ts'
import { now } from '../../../safety/history/journal.ts'
import { evictRandomKeys, flushAll } from '../../../safety/faults/key-removal.ts'
import type { LockSpec } from '../../../safety/workloads/lock-specs.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'

const LOCKS: readonly LockSpec[] = Array.from({ length: 40 }, (_, i) => ({
  kind: 'lock',
  name: `lock ${String(i)}`,
}))
const SPECS: readonly LockSpec[] = [
  ...LOCKS,
  { kind: 'fenced', name: 'fenced' },
  { kind: 'permits', name: 'permits', permits: 3 },
]
const COUNTER = 'redisson_lock_token:{fenced}'

let server: RedisServer
let recorded: Map<string, readonly string[]>
const record = (event: CoordinatorEvent): void => {
  if (event.is === 'forced') recorded.set(event.lock, event.fields)
}
const context = { specs: SPECS, members: [], record }

beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())
beforeEach(async () => {
  recorded = new Map()
  await server.send('FLUSHALL')
  for (const { name } of LOCKS) await server.send('HSET', name, `owner of ${name}`, 1)
  await server.send('SET', COUNTER, 7)
  await server.send('SET', 'permits', 2)
  await server.send('ZADD', '{permits}:timeout', 9_999_999_999_999, 'id')
})

async function held(): Promise<readonly string[]> {
  const found = await Promise.all(LOCKS.map(async ({ name }) => [name, await server.send('EXISTS', name)]))
  return found.filter(([, exists]) => exists === 1).map(([name]) => String(name))
}

test('flushAll() removes all keys except fencing counters, and records the holders', async () => {
  await flushAll(server.port, context)
  expect(await server.send('KEYS', '*')).toEqual([COUNTER])
  expect(await server.send('GET', COUNTER)).toBe('7')
  for (const { name } of LOCKS) expect(recorded.get(name)).toEqual([`owner of ${name}`])
  expect(recorded.get('permits')).toEqual(['6964'])
})

test('flushAll() also removes the counters of clock tokens', async () => {
  await flushAll(server.port, { ...context, clockTokens: true })
  expect(await server.send('KEYS', '*')).toEqual([])
})

test('flushing one server of a red lock records which of the other servers still hold the lock', async () => {
  const other = await startRedis()
  const events: CoordinatorEvent[] = []
  try {
    for (const member of [server, other]) await member.send('HSET', 'red', 'owner', 1)
    await other.send('PEXPIRE', 'red', 60_000)
    const before = now()
    const specs: LockSpec[] = [{ kind: 'red', name: 'red' }]
    await flushAll(server.port, {
      specs,
      members: [server.port, other.port],
      record: (one) => events.push(one),
    })
    const until = expect.toSatisfy((at: number) => at > before && at <= now() + 60_000) as number
    expect(events).toMatchObject([
      { is: 'wiped', why: 'flushed' },
      { is: 'forced', fields: ['owner'], votes: { members: 2, others: [{ field: 'owner', until }] } },
    ])
  } finally {
    await other.stop()
  }
})

test('evictSome() records exactly the locks that were evicted', async () => {
  expect(await evictRandomKeys(server.port, context)).toBe(true)
  const left = await held()
  const forced = LOCKS.filter(({ name }) => (recorded.get(name) ?? []).length > 0).map(({ name }) => name)
  expect([...left, ...forced].sort()).toEqual(LOCKS.map(({ name }) => name).sort())
  expect(forced.length).toBeGreaterThan(0)
  expect(await server.send('KEYS', '*filler*')).toEqual([])
  expect(await server.send('CONFIG', 'GET', 'maxmemory')).toEqual(['maxmemory', '0'])
  expect(await server.send('CONFIG', 'GET', 'maxmemory-policy')).toContain('allkeys-random')
})

test('evictSome() never lowers a fencing counter, and keeps semaphores consistent', async () => {
  for (let times = 0; times < 5; times++) {
    await evictRandomKeys(server.port, context)
    expect(Number(await server.send('GET', COUNTER)) % 1_000).toBe(7)
    const number = await server.send('GET', 'permits')
    const out = Number(await server.send('ZCARD', '{permits}:timeout'))
    // If the whole semaphore was evicted, the next caller initialises it with all permits.
    expect(number === null ? 3 - out : Number(number) + out).toBe(3)
  }
})
