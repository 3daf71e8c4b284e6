/** Guards that are given a lease. */
import { afterEach, beforeEach, describe, expect, expectTypeOf, test } from 'vitest'
import { connect, ManualClock, SqlGuard, TokenFloor } from '../../../src/index.ts'
import type { FencedLease, Holdfast, Lease, SqlQuery } from '../../../src/index.ts'

const LOST = { code: 'HOLDFAST_LEASE_LOST' }
const guard = new SqlGuard()
let clock: ManualClock
let holdfast: Holdfast
let sent: unknown[][]

beforeEach(async () => {
  clock = new ManualClock()
  holdfast = await connect('memory:', { clock })
  sent = []
})
afterEach(() => holdfast.close({ drain: 0 }))

const query: SqlQuery = (_text, values) => {
  if (values.length > 0) sent.push(values)
  return Promise.resolve({ rows: [{ token: values[1] }] })
}

const fenced = (...names: string[]) => holdfast.multiLock(names.map((name) => holdfast.fencedLock(name)))

describe.each(['seal', 'check'] as const)('SqlGuard.%s()', (method) => {
  test("presents the name and token of a lock, a leader, and a multi-lock's members by name", async () => {
    const lease = await holdfast.fencedLock('lock').acquire()
    const term = await holdfast.leader('leader').campaign()
    await clock.advance(1)
    await holdfast.fencedLock('b').using(() => undefined)
    const multi = await holdfast.multiLock([fenced('b'), holdfast.fencedLock('a')]).acquire()
    for (const each of [lease, term, multi]) await guard[method](query, each)
    expect(sent).toEqual(
      [lease, term, ...[...multi.leases].reverse()].map(({ lock, token }) => [lock, token]),
    )
  })

  test("keeps the order of the members' names whichever has the higher token, so rows cannot deadlock", async () => {
    for (const ahead of ['a', 'b']) {
      for (let i = 0; i < 3; i++) await holdfast.fencedLock(ahead).using(() => undefined)
      await fenced('b', 'a').using((lease) => guard[method](query, lease))
      await clock.advance(1)
    }
    const [a1 = 0, b1 = 0, a2 = 0, b2 = 0] = sent.map(([, token]) => Number(token))
    expect([a1 > b1, a2 < b2]).toEqual([true, true])
    expect(sent.map(([name]) => name)).toEqual(['a', 'b', 'a', 'b'])
  })

  test('sends nothing for a multi-lock whose maxHold has passed while the event loop was blocked', async () => {
    const lease = await fenced('a', 'b').acquire({ maxHold: 1_000 })
    clock.block(1_000)
    await expect(guard[method](query, lease)).rejects.toMatchObject({ ...LOST, reason: 'max-hold' })
    expect(sent).toEqual([])
  })

  test('sends nothing for a lease that is lost or released', async () => {
    const expired = await holdfast.fencedLock('a').acquire({ leaseTime: 1_000 })
    const overdue = await fenced('b', 'c').acquire({ maxHold: 1_000 })
    const released = await fenced('d', 'e').acquire()
    await released.leases[1]?.release()
    await clock.advance(1_000)
    await expect(guard[method](query, expired)).rejects.toMatchObject(LOST)
    await expect(guard[method](query, overdue)).rejects.toMatchObject(LOST)
    await expect(guard[method](query, released)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
    expect(sent).toEqual([])
  })

  test('sends nothing for an unfenced member, a name that occurs twice, or what is not a lease', async () => {
    await using other = await connect('memory:', { clock })
    const mixed = await holdfast.multiLock([holdfast.fencedLock('a'), holdfast.lock('b')]).acquire()
    await using twice = await holdfast.multiLock([holdfast.fencedLock('c'), other.fencedLock('c')]).acquire()
    // @ts-expect-error A member is not fenced.
    await expect(guard[method](query, mixed)).rejects.toThrow(/'b' has no fencing token. Use fencedLock/)
    await expect(guard[method](query, twice)).rejects.toThrow('share a name')
    await expect(guard[method](query, undefined as never)).rejects.toThrow('needs a lease, or a name')
    expect(sent).toEqual([])
  })

  test('does not excuse a lease that is lost afterwards', async () => {
    const result = holdfast.fencedLock('a').using({ leaseTime: 1_000 }, async (lease) => {
      await guard[method](query, lease)
      await clock.advance(1_000)
    })
    await expect(result).rejects.toMatchObject(LOST)
  })
})

test("TokenFloor takes a member's lease while it is held, but not the multi-lock's", async () => {
  const floor = new TokenFloor('report')
  const multi = await fenced('a').acquire({ leaseTime: 1_000 })
  const passMembers = (): void => multi.leases.forEach((lease) => floor.pass(lease))
  expect(() => floor.pass(multi as never)).toThrow('Pass one of its members')
  passMembers()
  expect(floor.floor).toBe(multi.leases[0]?.token)
  await clock.advance(1_000)
  expect(passMembers).toThrow(expect.objectContaining(LOST))
})

test("a multi-lock's leases have the types of its members", async () => {
  const nested = await holdfast.multiLock([fenced('a'), holdfast.fencedLock('b')]).acquire()
  const mixed = await holdfast.multiLock([fenced('c'), holdfast.lock('d')]).acquire()
  expectTypeOf(nested.leases).toEqualTypeOf<readonly FencedLease[]>()
  expectTypeOf(mixed.leases).toExtend<readonly Lease[]>()
  expectTypeOf(mixed.leases).not.toExtend<readonly FencedLease[]>()
  expect(mixed.leases.map((lease) => 'token' in lease)).toEqual([true, false])
})
