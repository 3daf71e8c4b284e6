/** A blocked event loop makes the pending command time out, although the store is healthy. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { recordSend } from '../../../../src/engine/delivery.ts'
import { EngineError } from '../../../../src/engine/engine.ts'
import { createHoldfast, ManualClock, type Holdfast } from '../../../../src/index.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { pause } from '../../../../src/util/clock.ts'
import { trackPromise } from '../../../support/intercepting-engine.ts'

const STALL_MS = 11_000

/** Each request takes two round trips, as on a database, so a stall leaves it unfinished. */
function distantStore() {
  const clock = new ManualClock()
  const network = { isUp: true, refuses: false, stallsAt: (_op: string) => false }
  const execute = Reflect.get(MemoryEngine.prototype, 'execute')
  vi.spyOn(MemoryEngine.prototype, 'execute').mockImplementation(async function (
    this: MemoryEngine,
    ...args
  ) {
    if (network.refuses) throw new EngineError('Refused', { kind: 'unavailable', outcome: 'not-applied' })
    recordSend(args[1], clock.now())
    await pause(clock, 10, false)
    if (network.stallsAt(args[0].op)) clock.block(STALL_MS)
    await pause(clock, network.isUp ? 200 : Infinity, false)
    return execute.apply(this, args)
  })
  const holdfast = createHoldfast('memory:', { clock, identity: false })
  const runFor = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) await clock.advance(1_000)
  }
  return { clock, network, holdfast, runFor }
}

/** Each call, with the operation during which the process stalls. */
const CALLS: [string, string, (holdfast: Holdfast) => Promise<unknown>][] = [
  ['a lock', 'lock.acquire', (h) => h.lock('x').acquire()],
  ['a release request', 'latch.set', (h) => h.lock('x').acquire({ requestRelease: true })],
  ['a fair lock', 'fair.acquire', (h) => h.fairLock('x').acquire()],
  ['a multi-lock', 'multi.acquire', (h) => h.multiLock([h.lock('a'), h.lock('b')]).acquire()],
  ['a downgrade', 'read.acquire', (h) => downgrade(h.readWriteLock('x'))],
  ['a semaphore', 'permits.acquire', (h) => h.permitSemaphore('x', { permits: 1 }).acquire()],
  ['a latch', 'latch.inspect', (h) => h.countDownLatch('x').wait()],
  ['trySetCount()', 'latch.set', (h) => h.countDownLatch('x').trySetCount(1)],
  ['isLocked()', 'lock.inspect', (h) => h.lock('x').isLocked()],
  [
    'extend()',
    'lock.renew',
    (h) => h.lock('x').using({ leaseTime: 60_000 }, (lease) => lease.extend(90_000)),
  ],
  ['once()', 'tick.inspect', (h) => h.once('x', { every: 60_000 }, () => true)],
  ['once()', 'lock.acquire', (h) => h.once('x', { every: 60_000 }, () => true)],
]

const downgrade = (lock: ReturnType<Holdfast['readWriteLock']>) =>
  lock.write.using((within) => lock.read.using({ within }, () => true))

afterEach(() => vi.restoreAllMocks())

describe('after a stall of the process', () => {
  it.for(CALLS)('%s succeeds although %s timed out', async ([, operation, start]) => {
    const { network, holdfast, runFor } = distantStore()
    let attempts = 0
    network.stallsAt = (op) => op === operation && ++attempts === 1
    const call = trackPromise(start(holdfast))
    await runFor(5)
    expect([call.settled, call.error]).toEqual([true, undefined])
    expect(attempts).toBeGreaterThan(0)
  })

  it('calls that were backing off try again', async () => {
    const { clock, network, holdfast, runFor } = distantStore()
    network.refuses = true
    const query = trackPromise(holdfast.lock('x').isLocked())
    const change = trackPromise(holdfast.countDownLatch('y').trySetCount(1))
    await runFor(1)
    network.refuses = false
    clock.block(STALL_MS)
    await runFor(2)
    expect([query.value, change.value]).toEqual([false, true])
  })

  it('a call outlasts a second stall', async () => {
    const { network, holdfast, runFor } = distantStore()
    let attempts = 0
    network.stallsAt = () => ++attempts <= 2
    const call = trackPromise(holdfast.lock('x').acquire())
    await runFor(5)
    expect(call.value?.held).toBe(true)
  })

  it.for([{}, { requestRelease: true }])('a call with %o ends if its waitTime has', async (options) => {
    const { network, holdfast, runFor } = distantStore()
    let attempts = 0
    network.stallsAt = () => ++attempts === 1
    const call = trackPromise(holdfast.lock('x').acquire({ ...options, waitTime: 5_000 }))
    await runFor(2)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  })

  it('an outage still fails calls, even if every attempt stalls', async () => {
    const { network, holdfast, runFor } = distantStore()
    Object.assign(network, { isUp: false, stallsAt: () => true })
    const lock = holdfast.lock('x')
    const calls = [lock.acquire(), lock.isLocked()].map(trackPromise<unknown>)
    await runFor(15)
    for (const { error } of calls) expect(error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  })
})
