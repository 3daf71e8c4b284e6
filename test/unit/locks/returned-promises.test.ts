/** Callbacks that return `items.map(async …)` without `Promise.all`. */
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { connect, ManualClock, type Holdfast } from '../../../src/index.ts'
import { eventLoopTurns, Gate, TrackedPromise } from '../../contract/concurrency.ts'

async function open(clock = new ManualClock(Date.now())): Promise<Holdfast> {
  const holdfast = await connect('memory:', { clock })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

const CALLS: Record<string, <T>(holdfast: Holdfast, work: () => T) => Promise<T | undefined>> = {
  lock: (holdfast, work) => holdfast.lock('a').using(work),
  'multi-lock': (holdfast, work) => holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]).using(work),
  'red lock': (holdfast, work) => holdfast.redLock('a', [holdfast]).using(work),
  'permit semaphore': (holdfast, work) => holdfast.permitSemaphore('a', { permits: 1 }).using(work),
  semaphore: (holdfast, work) => holdfast.semaphore('a', { permits: 1 }).using(work),
  leader: (holdfast, work) => holdfast.leader('a').run(work),
  job: (holdfast, work) =>
    holdfast.once('a', { every: 3_600_000 }, work).then((result) => (result.ran ? result.value : undefined)),
  'single flight': (holdfast, work) => holdfast.singleFlight('a', { check: () => undefined }, work),
}

describe.each(Object.entries(CALLS))('a %s', (_, call) => {
  test('is held until every returned promise has settled, even after one has failed', async () => {
    const holdfast = await open()
    const gate = new Gate()
    const error = new Error('one item failed')
    const work = () => [
      Promise.reject(error),
      ...Array.from({ length: 200 }, () => 0),
      gate.opened.then(() => 1),
    ]
    const results = new TrackedPromise(call(holdfast, work).then((items = []) => Promise.allSettled(items)))
    await eventLoopTurns(20)
    expect(holdfast.stats().held).toBeGreaterThan(0)
    gate.open()
    const settled = await results.promise
    expect(settled.at(0)).toEqual({ status: 'rejected', reason: error })
    expect(settled.at(-1)).toEqual({ status: 'fulfilled', value: 1 })
    expect(holdfast.stats().held).toBe(0)
  })
})

test('the caller gets the same array, or new promises if one was rejected, so that Node.js reports an ignored error', async () => {
  const lock = (await open()).lock('a')
  const fulfilled = [Promise.resolve(1)]
  expect(await lock.using(() => fulfilled)).toBe(fulfilled)
  const rejected = Promise.reject(new Error('failed'))
  const [returned] = await lock.using(() => [rejected])
  await expect(returned).rejects.toThrow('failed')
  expect(returned).not.toBe(rejected)
})

test('a job with a rejected promise is recorded as failed', async () => {
  const holdfast = await open()
  const result = await holdfast.once('a', { every: 3_600_000 }, () => [Promise.reject(new Error('failed'))])
  await Promise.allSettled(result.ran ? result.value : [])
  expect(await holdfast.jobs()).toMatchObject([{ outcome: 'failed' }])
})

test('a lazy thenable in the array is not started', async () => {
  const then = vi.fn<() => void>()
  expect(await (await open()).lock('a').using(() => [{ then }, Promise.resolve()])).toHaveLength(2)
  expect(then).not.toHaveBeenCalled()
})

test('a returned promise that waits for the same lock is rejected', async () => {
  const lock = (await open()).lock('a')
  const again = async () => await lock.using(() => 0)
  const later = () => eventLoopTurns().then(again)
  const results = await Promise.allSettled(await lock.using(() => [again(), later()]))
  const refusal = { status: 'rejected', reason: { code: 'HOLDFAST_SELF_HELD' } }
  expect(results).toMatchObject([refusal, refusal])
})

test.each(Object.entries(CALLS).slice(0, 3))(
  'a lazy promise in the array starts inside the lease of a %s',
  async (_, using) => {
    const holdfast = await open()
    const again = async () => await holdfast.lock('a').using(() => 0)
    let started: Promise<number> | undefined
    const lazy = Object.assign(Promise.resolve(0), {
      then: (resolve: () => void, reject: () => void) => (started ??= again()).then(resolve, reject),
    })
    const call = new TrackedPromise(
      using(holdfast, () => [lazy]).then((items = []) => Promise.allSettled(items)),
    )
    await eventLoopTurns(20)
    expect(call.state).toBe('fulfilled')
    await expect(started).rejects.toMatchObject({ code: 'HOLDFAST_SELF_HELD' })
  },
)

test("a returned array's own methods are not called", async () => {
  const filter = vi.fn<() => void>()
  const rows = Object.assign([1, 2], { filter })
  expect(await (await open()).lock('a').using(() => rows)).toBe(rows)
  expect(filter).not.toHaveBeenCalled()
})
