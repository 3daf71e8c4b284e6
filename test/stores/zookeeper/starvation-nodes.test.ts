/** Tests the znodes that prevent starvation: permit reservations, and readers that overtake a waiting writer. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.js'
import { LocalQueueEntry } from '../../../src/stores/zookeeper/sequential/local-entry.js'
import { ReaderOvertakePolicy } from '../../../src/stores/zookeeper/sequential/stalled-readers.js'
import type { ReservationSet } from '../../../src/engine/operations.js'
import { ZnodeSession } from '../../../src/stores/zookeeper/znodes/session.js'
import { ManualClock, type Holdfast } from '../../../src/index.js'
import { engineOf } from '../../contract/latency-environment.js'
import { eventually } from '../../support/eventually.js'
import { openFixture, type ZookeeperFixture } from './faults/fixture.js'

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

  test("is replaced by a newer waiter's reservation only while suspended, and only for fewer permits", async () => {
    const [one, two] = [await fixture.holdfast(), await fixture.holdfast()]
    expect(await reserve(one, 'suspended', { permits: -3 })).toBe('ours')
    expect(await reserve(two, 'suspended', { id: 'two:1', waitedMs: 2_000, permits: 3 })).toBe('theirs')
    expect(await reserve(two, 'suspended', { id: 'two:1', waitedMs: 2_000, permits: 2 })).toBe('ours')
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
  /** Two active readers, a writer, and a reader that waits, with a manual clock for the last one. */
  async function queue(name: string) {
    const znodes = new ZnodeSession(fixture.other, 'elsewhere 1')
    const entrant = (kind: 'read' | 'write') => ({ name, kind, id: crypto.randomUUID(), owner: 'other:1' })
    const enter = async (kind: 'read' | 'write') => (await znodes.enqueue(entrant(kind))).node
    const [first, second] = [
      await enter('read'),
      await enter('read'),
      await enter('write'),
      await enter('read'),
    ]
    const clock = new ManualClock()
    const [readers, localEntry] = [
      new ReaderOvertakePolicy(clock),
      new LocalQueueEntry(entrant('read'), znodes),
    ]
    const checkAfter = async (ms: number) => {
      await clock.advance(ms)
      return readers.check(localEntry, await znodes.listQueue(name))
    }
    return { znodes, entrant, first, second, checkAfter }
  }

  test('overtakes the writer only after five seconds in which no active reader has released', async () => {
    const { znodes, first, second, checkAfter } = await queue('leaving')
    expect(await checkAfter(0)).toEqual({ recheckAfterMs: 5_000 })
    await znodes.deleteNode(first)
    expect(await checkAfter(5_000)).toEqual({ recheckAfterMs: 5_000 })
    expect(await checkAfter(5_000)).toEqual({ beside: second })
  })

  test('waits longer before overtaking a writer that has already been overtaken once', async () => {
    const { znodes, entrant, first, checkAfter } = await queue('doubling')
    await sleep(2_700)
    await znodes.createBeside(entrant('read'), first)
    await checkAfter(0)
    expect(await checkAfter(5_000)).toHaveProperty('recheckAfterMs')
    expect(await checkAfter(LONG_MS)).toHaveProperty('beside')
  })

  test('never joins a reader whose read lock is nested in a write lock', async () => {
    const { znodes, entrant, first, checkAfter } = await queue('downgrade')
    await znodes.createBeside(entrant('write'), first)
    await checkAfter(0)
    expect(await checkAfter(LONG_MS)).toEqual({ recheckAfterMs: Infinity })
  })
})

test('a write acquire is queued even if the same owner holds the read lock, because other readers may hold it too', async () => {
  const fields = { name: 'both', owner: `${crypto.randomUUID()}:1`, count: 1, leaseMs: LONG_MS }
  const [one, two] = [engineOf(await fixture.holdfast()), engineOf(await fixture.holdfast())]
  const read = await one.execute({ op: 'read.acquire', writer: '', ...fields }, newDelivery())
  const write = await two.execute({ op: 'write.acquire', ...fields }, newDelivery())
  expect([read.outcome, write.outcome]).toEqual(['granted', 'queued'])
})
