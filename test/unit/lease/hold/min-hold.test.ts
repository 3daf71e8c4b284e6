/** A `minHold` reaches the store only if its caller receives the lease. */
import { describe, expect, test } from 'vitest'
import { connect, ManualClock, type Holdfast, type Lock } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { runtimeFixture, trackPromise, unavailable } from '../../../support/intercepting-engine.ts'
import { quorumFixture, sleepOn } from '../../../support/quorum-fixture.ts'

const HOUR_MS = 3_600_000
const OPTIONS = { minHold: HOUR_MS }
let storeCount = 0

const OBJECTS: Record<string, (holdfast: Holdfast) => Pick<Lock, 'using' | 'tryUsing' | 'acquire'>> = {
  'a lock': (holdfast) => holdfast.lock('x'),
  'a mutex': (holdfast) => holdfast.mutex('x'),
  'a spin lock': (holdfast) => holdfast.spinLock('x'),
  'a fair lock': (holdfast) => holdfast.fairLock('x'),
  'a fenced lock': (holdfast) => holdfast.fencedLock('x'),
  'a read lock': (holdfast) => holdfast.readWriteLock('x').read,
  'a write lock': (holdfast) => holdfast.readWriteLock('x').write,
  'a multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]),
  'a mixed multi-lock': (holdfast) => holdfast.multiLock([holdfast.fairLock('x'), holdfast.mutex('y')]),
}

async function host() {
  const clock = new ManualClock()
  const address = `memory:min-hold-${++storeCount}`
  const [holdfast, other] = [await connect(address, { clock }), await connect(address, { clock })]
  const engine = engineOf(holdfast)
  const execute = engine.execute.bind(engine)
  const link = { isUp: true }
  return {
    clock,
    holdfast,
    link,
    isTaken: async () => (await Array.fromAsync(other.locks())).length > 0,
    /** Cuts the host off at its first operation with this ending. */
    cutAt: (ending: string, { isApplied }: { isApplied: boolean }) => {
      let wasCut = false
      engine.execute = async (operation, delivery) => {
        if (!link.isUp) return unavailable('not-applied')
        if (wasCut || !operation.op.endsWith(ending)) return execute(operation, delivery)
        wasCut = true
        link.isUp = false
        if (isApplied) await execute(operation, delivery)
        return unavailable('unknown')
      }
    },
  }
}

describe.each(Object.entries(OBJECTS))('%s', (_, make) => {
  test('is free one lease after an acquire that has lost its reply', async () => {
    const { clock, holdfast, cutAt, isTaken } = await host()
    cutAt('.acquire', { isApplied: true })
    const call = trackPromise(make(holdfast).tryUsing(OPTIONS, () => 'ran'))
    await clock.advance(5_000)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    expect(await isTaken()).toBe(true)
    await clock.advance(25_001)
    expect(await isTaken()).toBe(false)
  })

  test('runs the work if the minHold is stored without a reply, even if the signal aborts meanwhile', async () => {
    const { clock, holdfast, cutAt, isTaken } = await host()
    cutAt('.renew', { isApplied: true })
    const controller = new AbortController()
    const call = trackPromise(make(holdfast).using({ ...OPTIONS, signal: controller.signal }, () => 'ran'))
    await clock.advance(1_000)
    controller.abort()
    await clock.advance(60_000)
    expect(call.value).toBe('ran')
    expect(await isTaken()).toBe(true)
  })

  test('stores the minHold after a short outage, so that it outlasts a crash', async () => {
    const { clock, holdfast, cutAt, isTaken, link } = await host()
    cutAt('.renew', { isApplied: false })
    trackPromise(make(holdfast).using(OPTIONS, () => new Promise(() => undefined)))
    await clock.advance(5_000)
    link.isUp = true
    await clock.advance(2_000)
    link.isUp = false
    await clock.advance(60_000)
    expect(await isTaken()).toBe(true)
  })

  test('is freed if close() ends the lease while the minHold is being stored', async () => {
    const { clock, holdfast, cutAt, isTaken, link } = await host()
    cutAt('.renew', { isApplied: true })
    const call = trackPromise(make(holdfast).using(OPTIONS, () => 'ran'))
    await clock.advance(1)
    link.isUp = true
    trackPromise(holdfast.close({ drain: 0 }))
    await clock.advance(5_000)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_CLOSED' })
    expect(await isTaken()).toBe(false)
  })

  test('is not returned by acquire() if the drain ends meanwhile, and is free when close() returns', async () => {
    const { clock, holdfast, isTaken } = await host()
    const engine = engineOf(holdfast)
    const execute = engine.execute.bind(engine)
    engine.execute = async (operation, delivery) => {
      const reply = await execute(operation, delivery)
      if (operation.op.endsWith('.renew')) await sleepOn(clock, 100)
      return reply
    }
    const call = trackPromise(make(holdfast).acquire(OPTIONS))
    await clock.advance(1)
    const isTakenAtExit = trackPromise(holdfast.close({ drain: 10 }).then(isTaken))
    await clock.advance(5_000)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_CLOSED' })
    expect(isTakenAtExit.value).toBe(false)
  })
})

test('a re-entry that has lost its reply leaves no minHold', async () => {
  const { clock, holdfast, cutAt, isTaken } = await host()
  const within = await holdfast.lock('x').acquire()
  cutAt('.acquire', { isApplied: true })
  const call = trackPromise(holdfast.lock('x').acquire({ ...OPTIONS, within }))
  await clock.advance(30_001)
  expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  expect(await isTaken()).toBe(false)
})

test('a re-entry stores its minHold although the outer lease was once longer', async () => {
  const { clock, holdfast, cutAt, isTaken } = await host()
  const within = await holdfast.lock('x').acquire({ leaseTime: HOUR_MS })
  await clock.advance(HOUR_MS - 120_000)
  await holdfast.lock('x').acquire({ ...OPTIONS, within })
  cutAt('', { isApplied: false })
  await clock.advance(HOUR_MS / 2)
  expect(await isTaken()).toBe(true)
})

test('a red lock is free one lease after its members have lost their replies', async () => {
  const { clock, engines, red, lockInOtherProcess } = quorumFixture({ separateServers: true })
  for (const engine of engines)
    engine.interceptor = ({ op }, send) =>
      op === 'lock.acquire' ? send().then(() => unavailable('unknown')) : unavailable('not-applied')
  const call = trackPromise(red.tryAcquire(OPTIONS))
  await clock.advance(35_000)
  expect(call.error).toBeInstanceOf(Error)
  expect(await lockInOtherProcess().tryAcquire()).not.toBeNull()
})

test('a red lock also stores its minHold on a member that answers after the majority', async () => {
  const { clock, engines, red } = quorumFixture({ separateServers: true })
  engines[2].interceptor = async (operation, send) => {
    if (operation.op === 'lock.acquire') await sleepOn(clock, 100)
    return send()
  }
  trackPromise(red.acquire(OPTIONS))
  await clock.advance(1_000)
  for (const { requests } of engines)
    expect(requests.at(-1)).toMatchObject({
      op: 'lock.renew',
      ttlMs: expect.closeTo(HOUR_MS, -4) as number,
    })
})

test('a minHold within the lease costs no further command', async () => {
  const { engine, lock } = runtimeFixture()
  await lock('a').acquire({ minHold: 30_000 })
  await lock('b').acquire({ ...OPTIONS, leaseTime: HOUR_MS })
  expect(engine.requests.map(({ op }) => op)).toEqual(['lock.acquire', 'lock.acquire'])
})
