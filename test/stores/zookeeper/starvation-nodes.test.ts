/** Tests the znodes that prevent starvation: permit reservations, and readers that overtake a waiting writer. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import { decideOvertake } from '../../../src/stores/zookeeper/sequential/stalled-readers.ts'
import type { ReservationSet } from '../../../src/engine/operations.ts'
import { ZnodeSession } from '../../../src/stores/zookeeper/znodes/session.ts'
import type { Holdfast } from '../../../src/index.ts'
import { engineOf } from '../../contract/latency-environment.ts'
import { eventually } from '../../support/eventually.ts'
import { openFixture, type ZookeeperFixture } from './faults/fixture.ts'

const LONG_MS = 600_000

let fixture: ZookeeperFixture
beforeAll(async () => {
  fixture = await openFixture()
})
afterAll(() => fixture[Symbol.asyncDispose]())

async function reserve(
  holdfast: Holdfast,
  name: string,
  fields: Partial<ReservationSet> = {},
): Promise<string> {
  const defaults = { family: 'semaphore', id: 'one:1', waitedMs: 60_000, permits: 2, ttlMs: LONG_MS } as const
  const operation = { op: 'reservation.set', name, ...defaults, ...fields } as const
  return (await engineOf(holdfast).execute(operation, newDelivery())).outcome
}

describe.concurrent('a permit reservation, which protects a waiter from starvation,', () => {
  test('is not read by an acquire when no waiter has made one', async () => {
    const { holdfast, cable } = await fixture.proxied()
    await holdfast.permitSemaphore('free', { permits: 2 }).using(() => undefined)
    expect([cable.count(/free\/leases/) > 0, cable.count(/free\/locks/)]).toEqual([true, 0])
  })

  test('goes to the caller that has waited longest', async () => {
    const [one, two] = [await fixture.holdfast(), await fixture.holdfast()]
    expect(await reserve(one, 'longest')).toBe('ours')
    expect(await reserve(two, 'longest', { id: 'two:1', waitedMs: 2_000 })).toBe('theirs')
    expect(await reserve(two, 'longest', { id: 'two:1', waitedMs: 70_000 })).toBe('ours')
    expect(await reserve(one, 'longest')).toBe('theirs')
    expect(await fixture.nodes('longest/locks')).toHaveLength(1)
    await reserve(two, 'longest', { id: 'two:1', ttlMs: 0 })
    await fixture.untilNodes('longest/locks', 0)
  })

  test("for no permits cannot be replaced by a later waiter, and is last in Curator's queue", async () => {
    const [one, two] = [await fixture.holdfast(), await fixture.holdfast()]
    await reserve(one, 'paused')
    expect(await reserve(one, 'paused', { permits: 0 })).toBe('ours')
    expect(await reserve(two, 'paused', { id: 'two:1', waitedMs: 2_000 })).toBe('theirs')
    expect(await fixture.nodes('paused/locks')).toEqual([expect.stringMatching(/-last$/)])
  })

  test('does not block later callers from taking permits beyond the reserved number', async () => {
    const semaphore = (await fixture.holdfast()).permitSemaphore('spare', { permits: 4 })
    await semaphore.acquire()
    await reserve(await fixture.holdfast(), 'spare')
    expect(await semaphore.tryAcquire()).not.toBeNull()
    expect(await semaphore.tryAcquire()).toBeNull()
  })

  test("stays ahead of Curator's waiters when its process acquires permits for another request", async () => {
    const holdfast = await fixture.holdfast()
    await holdfast.permitSemaphore('round').trySet(2)
    await reserve(holdfast, 'round')
    const node = `/round/locks/_c_${crypto.randomUUID()}-lock-`
    await fixture.other.create(node, Buffer.alloc(0), 'ephemeral-sequential')
    const before = await fixture.nodes('round/locks')
    const fields = { name: 'round', owner: 'a'.repeat(32), total: 2, leaseMs: LONG_MS, waitedMs: 60_200 }
    const reply = await engineOf(holdfast).execute({ op: 'permits.acquire', ...fields }, newDelivery())
    expect(reply.outcome).toBe('granted')
    // A refresh runs after any deletion that the grant has started.
    await reserve(holdfast, 'round')
    expect(new Set(await fixture.nodes('round/locks'))).toEqual(new Set(before))
  })

  test("does not block its own waiter's attempt if a later refresh is stored first", async () => {
    const [{ holdfast, cable }, other] = [await fixture.proxied(), await fixture.holdfast()]
    await reserve(other, 'refreshed')
    const answer = cable.holdReply(/refreshed\/leases/)
    const fields = { name: 'refreshed', owner: 'a'.repeat(32), total: 2, leaseMs: LONG_MS, waitedMs: 60_000 }
    const attempt = engineOf(holdfast).execute({ op: 'permits.acquire', ...fields }, newDelivery())
    await answer.reached
    await sleep(100)
    expect(await reserve(other, 'refreshed', { waitedMs: 60_050 })).toBe('ours')
    answer.release()
    expect((await attempt).outcome).toBe('granted')
  })

  test('is deleted by the process that created it when its TTL passes without a refresh', async () => {
    expect(await reserve(await fixture.holdfast(), 'forgotten', { ttlMs: 200 })).toBe('ours')
    await fixture.untilNodes('forgotten/locks', 0)
  })

  test('is deleted by a blocked caller once it is stale, but not if it has just been refreshed', async () => {
    const znodes = new ZnodeSession(fixture.other, 'elsewhere 1')
    const semaphore = (await fixture.holdfast()).permitSemaphore('stale', { permits: 1 })
    const fields = { id: 'other:1', waitedMs: LONG_MS, permits: 1, ttlMs: 200 }
    const entrant = { name: 'stale', kind: 'reservation', id: crypto.randomUUID(), owner: fields.id } as const
    const queueNode = await znodes.reservations.create(entrant, fields)
    const read = await znodes.reservations.read(queueNode)
    await znodes.reservations.update(queueNode, fields)
    if (read !== undefined) await znodes.reservations.deleteIfUnchanged(read)
    expect(await fixture.nodes('stale/locks')).toHaveLength(1)
    await semaphore.acquire()
    expect(await fixture.nodes('stale/locks')).toEqual([])
  })

  test('is found and deleted if the reply to its creation was lost', async () => {
    const { holdfast, cable } = await fixture.proxied()
    await reserve(holdfast, 'unanswered', { permits: 0 })
    const answer = cable.holdReply(/unanswered\/locks\/_c_[\da-f-]+-reserved-lock-(?!last)/)
    const reserving = reserve(holdfast, 'unanswered').catch(() => 'failed')
    await answer.reached
    const blocks = async () => (await fixture.nodes('unanswered/locks')).some((name) => /\d$/.test(name))
    await eventually(blocks, 'the node exists')
    cable.cutClients()
    expect(await reserving).toBe('failed')
    await fixture.untilNodes('unanswered/locks', 0)
  })
})

describe.concurrent('a reader behind a waiting writer', () => {
  /** An active reader, a writer, and a reader that waits. */
  async function queue(name: string) {
    const session = new ZnodeSession(fixture.other, 'elsewhere 1')
    const entrant = (kind: 'read' | 'write') => ({ name, kind, id: crypto.randomUUID(), owner: 'other:1' })
    const enter = async (kind: 'read' | 'write') => (await session.enqueue(entrant(kind))).node
    const [holder, writer, node] = [await enter('read'), await enter('write'), await enter('read')]
    const createdMs = async (each: typeof node) => (await session.readCreationTime(each)) as number
    /** Decides as if `since` had been created `ageMs` ago. */
    const decideAt = async (since: typeof node, ageMs: number) => {
      const waitedMs = (await createdMs(since)) + ageMs - (await createdMs(node))
      return decideOvertake({ session, node, enqueuedAtMs: 0 }, await session.listQueue(name), waitedMs)
    }
    return { session, entrant, holder, writer, createdMs, decideAt }
  }

  test('overtakes once the oldest active reader has held the lock for five seconds', async () => {
    const { session, entrant, holder, decideAt } = await queue('long')
    await session.createBeside(entrant('read'), holder)
    expect(await decideAt(holder, 4_999)).toEqual({ recheckAfterMs: 1 })
    expect(await decideAt(holder, 5_000)).toMatchObject({ beside: { sequence: holder.sequence } })
  })

  test('waits as long as the writer had waited when it was overtaken by the oldest active reader', async () => {
    const { session, entrant, holder, writer, createdMs, decideAt } = await queue('growing')
    // Makes the writer older than the minimum hold-back.
    const readCreationTime = session.readCreationTime.bind(session)
    session.readCreationTime = async (node) =>
      ((await readCreationTime(node)) as number) - (node.path === writer.path ? 8_000 : 0)
    const overtaker = (await session.createBeside(entrant('read'), holder))?.node as typeof holder
    await session.deleteNode(holder)
    const limitMs = (await createdMs(overtaker)) - (await createdMs(writer))
    expect(await decideAt(overtaker, limitMs - 1)).toEqual({ recheckAfterMs: 1 })
    expect(await decideAt(overtaker, limitMs)).toHaveProperty('beside')
  })

  test('never joins a reader whose read lock is nested in a write lock', async () => {
    const { session, entrant, holder, decideAt } = await queue('downgrade')
    await session.createBeside(entrant('write'), holder)
    expect(await decideAt(holder, LONG_MS)).toEqual({ recheckAfterMs: Infinity })
  })
})

test('a write acquire is queued even if the same owner holds the read lock, because other readers may hold it too', async () => {
  const fields = { name: 'both', owner: `${crypto.randomUUID()}:1`, count: 1, leaseMs: LONG_MS }
  const [one, two] = [engineOf(await fixture.holdfast()), engineOf(await fixture.holdfast())]
  const read = await one.execute({ op: 'read.acquire', writer: '', ...fields }, newDelivery())
  const write = await two.execute({ op: 'write.acquire', ...fields }, newDelivery())
  expect([read.outcome, write.outcome]).toEqual(['granted', 'queued'])
})
