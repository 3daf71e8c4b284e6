/** `close()` and a callback that has lost its lease. `properties/combinations` has the usual case on every object. */
import { once } from 'node:events'
import { mock } from 'node:test'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect, ManualClock } from '../../../src/index.ts'
import { runOnce } from '../../../src/jobs/once.ts'
import { lockInOtherProcess, runtimeFixture, trackPromise } from '../../support/intercepting-engine.ts'
import { lateGrants, quorumFixture, sleepOn } from '../../support/quorum-fixture.ts'
import { suspendRealTimeLimits } from '../../support/real-time-limits.ts'

/** Keeps hanging callbacks reachable, because `close()` does not wait for one that was garbage collected. */
const resolvers: unknown[] = []
const hang = (_signal?: AbortSignal) => new Promise<never>((resolve) => void resolvers.push(resolve))

it.for([
  { readsSignal: true, finish: false, waits: true },
  { readsSignal: false, finish: true, waits: true },
  { readsSignal: false, finish: false, waits: false },
])(
  'close() gives hanging work at most a second, and no drain: %o',
  async ({ readsSignal, finish, waits }) => {
    suspendRealTimeLimits()
    const { clock, lock, runtime } = runtimeFixture()
    void lock().using({ maxHold: 100 }, (lease) => hang(readsSignal ? lease.signal : undefined))
    await clock.advance(100)
    const closing = trackPromise(runtime.close(60_000, finish))
    await clock.advance(999)
    expect(closing.settled).toBe(!waits)
    await clock.advance(1)
    expect(closing.settled).toBe(true)
  },
)

it.for([
  ['Vitest', () => vi.useFakeTimers(), () => vi.useRealTimers()],
  ['node:test', () => mock.timers.enable(), () => mock.timers.reset()],
] as const)(
  'close() returns although neither the clock nor the fake timers of %s advance',
  async ([, fake, restore]) => {
    const clock = new ManualClock()
    const holdfast = await connect('memory:', { clock })
    void holdfast.lock('a').using({ maxHold: 100 }, ({ signal }) => hang(signal))
    await clock.advance(100)
    onTestFinished(() => void restore())
    fake()
    await holdfast.close()
    expect(clock.pendingTimers).toBe(0)
  },
)

it.for([
  ['before the loss', 500],
  ['while the job records its end', 1_150],
] as const)('close() %s waits for the release of a job that stops at once', async ([, closeAtMs]) => {
  suspendRealTimeLimits()
  const fixture = runtimeFixture()
  const { clock, engine, runtime } = fixture
  const job = { type: 'lock', name: 'x', displayName: 'x' } as const
  const options = { every: 60_000, maxHold: 1_000 }
  trackPromise(runOnce(runtime, job, { options, callback: ({ signal }) => once(signal, 'abort') }))
  await clock.advance(0)
  engine.interceptor = (_, run) => sleepOn(clock, 200).then(run)
  await clock.advance(closeAtMs)
  const lockedAfterClose = runtime.close().then(() => lockInOtherProcess(fixture).isLocked())
  await clock.advance(2_000)
  expect(await lockedAfterClose).toBe(false)
})

it('close() waits for the release of a callback that stops as soon as its loss ends the drain', async () => {
  suspendRealTimeLimits()
  const fixture = runtimeFixture()
  const { clock, engine, runtime, lock } = fixture
  trackPromise(lock().using({ maxHold: 100 }, ({ signal }) => once(signal, 'abort')))
  await clock.advance(0)
  engine.interceptor = (_, run) => sleepOn(clock, 200).then(run)
  const lockedAfterClose = runtime.close().then(() => lockInOtherProcess(fixture).isLocked())
  await clock.advance(300)
  expect(await lockedAfterClose).toBe(false)
})

it('forgets a lost lease that is never released after its last lease.run', async () => {
  const { clock, lock, runtime } = runtimeFixture()
  const lease = await lock().acquire({ maxHold: 100 })
  void lease.run(() => sleepOn(clock, 200))
  await Promise.all([lease.run(() => once(lease.signal, 'abort')), clock.advance(100)])
  expect(runtime.lostLeasesInUse.list()).toContain(lease)
  await clock.advance(100)
  expect(runtime.lostLeasesInUse.list()).not.toContain(lease)
})

it("forgets a red lock's lost votes after lease.run, also late and replaced ones", async () => {
  const { clock, engines, red, runtimes } = quorumFixture({ separateServers: true })
  const counts = () => runtimes.map(({ lostLeasesInUse }) => lostLeasesInUse.list().length)
  engines[2].interceptor = lateGrants(clock)
  const lease = await red.acquire({ maxHold: 20_000 })
  void lease.run(() => once(lease.signal, 'abort').then(() => sleepOn(clock, 100)))
  await clock.advance(100)
  engines[2].interceptor = (_, run) => run()
  await clock.advance(5_000)
  runtimes[2]?.watchdog.holds()[0]?.lose('stolen')
  expect(counts()).toEqual([0, 0, 1])
  await clock.advance(14_900)
  expect(counts()).toEqual([1, 1, 1])
  await clock.advance(100)
  expect(counts()).toEqual([0, 0, 0])
})
