/** Which calls `close({ finish: true })` lets go on. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { beforeEach, describe, expect, it } from 'vitest'
import { ClosedError, connect, ManualClock, type Holdfast } from '../../src/index.ts'
import { Gate, TrackedPromise } from '../contract/concurrency.ts'

const HOURLY = { every: 3_600_000, attempts: 2 }
let clock: ManualClock
let holdfast: Holdfast
let other: Holdfast

beforeEach(async () => {
  const address = `memory:${randomUUID()}`
  clock = new ManualClock()
  holdfast = await connect(address, { clock })
  other = await connect(address, { clock })
  return () => Promise.all([holdfast.close({ drain: 0 }), other.close({ drain: 0 })])
})

const untilClosing = (): Promise<unknown> => once(holdfast.closing, 'abort')
const takeItem = (): Promise<string> => holdfast.lock('item').using(() => 'ran')

/** Closes once `work` has started, and resolves to its result or error. */
async function closeDuring(work: Promise<unknown>, finish = true): Promise<unknown> {
  const result = work.catch((error: unknown) => error)
  await clock.advance(0)
  await holdfast.close({ finish })
  return result
}

const OBJECTS = {
  lock: (on: Holdfast) => on.lock('item'),
  fairLock: (on: Holdfast) => on.fairLock('item'),
  writeLock: (on: Holdfast) => on.readWriteLock('item').write,
  multiLock: (on: Holdfast) => on.multiLock([on.lock('a'), on.lock('b'), on.mutex('c')]),
  semaphore: (on: Holdfast) => on.semaphore('item', { permits: 1 }),
  permitSemaphore: (on: Holdfast) => on.permitSemaphore('item', { permits: 1 }),
}

type ObjectOn = (on: Holdfast) => { acquire(): Promise<{ release(): Promise<unknown> }> }

describe.each(Object.entries<ObjectOn>(OBJECTS))('a busy %s', (_, objectOn) => {
  it.each(['before', 'after'])(
    'is granted to a job that asks %s close(), and not to outside callers',
    async (when) => {
      const blocker = await objectOn(other).acquire()
      const outside = objectOn(holdfast).acquire()
      const job = holdfast.once('job', HOURLY, async () => {
        if (when === 'after') await untilClosing()
        return (await objectOn(holdfast).acquire()).release()
      })
      const result = closeDuring(job)
      await expect(outside).rejects.toThrow(ClosedError)
      await expect(objectOn(holdfast).acquire()).rejects.toThrow(ClosedError)
      await clock.advance(500)
      await blocker.release()
      await clock.advance(500)
      expect(await result).toMatchObject({ ran: true })
      expect(await other.jobs()).toMatchObject([{ outcome: 'succeeded' }])
    },
  )
})

type Enclose = (work: () => Promise<string>) => Promise<string>

it.each<[string, Enclose]>([
  ['a lock', (work) => holdfast.lock('outer').using(work)],
  ['a multi-lock', (work) => OBJECTS.multiLock(holdfast).using(work)],
  ['leased permits', (work) => holdfast.permitSemaphore('outer', { permits: 1 }).using(work)],
  ['a lock inside a term', (work) => holdfast.leader('chief').run(() => holdfast.lock('outer').using(work))],
  [
    'lease.run',
    async (work) => {
      await using lease = await holdfast.lock('outer').acquire()
      return await lease.run(work)
    },
  ],
])('lets the callback of %s take another lock', async (_, enclose) => {
  expect(await closeDuring(enclose(() => untilClosing().then(takeItem)))).toBe('ran')
})

it.each<[string, Enclose]>([
  ['a leader', (work) => holdfast.leader('chief').run(work)],
  ['a plain semaphore', (work) => holdfast.semaphore('outer', { permits: 1 }).using(work)],
  [
    'a callback that has returned',
    async (work) => {
      await using lease = await holdfast.lock('outer').acquire()
      return await (
        await lease.run(() => ({ started: work() }))
      ).started
    },
  ],
  [
    'a callback whose lease has ended',
    async (work) => {
      await using _keepsDraining = await holdfast.lock('unrelated').acquire()
      return await holdfast.lock('outer').using((lease) => lease.release().then(work))
    },
  ],
])('refuses a lock to %s', async (_, enclose) => {
  expect(await closeDuring(enclose(() => untilClosing().then(takeItem)))).toBeInstanceOf(ClosedError)
})

it.each<[string, () => Promise<unknown>]>([
  ['a new tick', () => untilClosing().then(() => holdfast.once('job', HOURLY, takeItem))],
  ['a new campaign', () => untilClosing().then(() => holdfast.leader('chief').run(takeItem))],
  [
    'a waiting campaign',
    () =>
      other
        .leader('chief')
        .campaign()
        .then(() => holdfast.leader('chief').campaign()),
  ],
])('ends %s even inside a running callback', async (_, work) => {
  expect(await closeDuring(holdfast.lock('outer').using(work))).toBeInstanceOf(ClosedError)
})

it.each([true, false])('keeps finish: %s when close() is called again', async (finish) => {
  const work = holdfast.lock('outer').using(async () => {
    await untilClosing()
    void holdfast.close({ finish: !finish })
    return takeItem()
  })
  expect(await closeDuring(work, finish)).toEqual(finish ? 'ran' : expect.any(ClosedError))
})

it('drains a permit that outlives the callback that took it', async () => {
  const grant = holdfast
    .lock('outer')
    .using(() => untilClosing().then(() => OBJECTS.semaphore(holdfast).acquire()))
  const closed = new TrackedPromise(closeDuring(grant))
  await grant
  await clock.advance(500)
  expect(closed.state).toBe('pending')
  await (await grant).release()
  await closed.promise
})

it('ends a wait with the drain, and lets the job record its failure, so that another host retries it', async () => {
  await other.lock('item').acquire()
  const cleanup = new Gate()
  const job = holdfast.once('job', HOURLY, () => takeItem().finally(() => cleanup.opened)).catch(String)
  await clock.advance(0)
  const closed = holdfast.close({ finish: true, drain: 500 })
  await clock.advance(500)
  cleanup.open()
  await closed
  expect(await job).toContain('ClosedError')
  expect(await other.once('job', HOURLY, ({ tick }) => tick.attempt)).toEqual({ ran: true, value: 2 })
})

it('refuses a finish that is not a boolean, and stays open', async () => {
  await expect(holdfast.close({ finish: 'yes' as never })).rejects.toThrow('finish must be a boolean')
  expect(holdfast.closing.aborted).toBe(false)
})
