/** The parts of `once()` that do not depend on the store. The rest is in test/contract/once.suite.ts. */
import { expect, test } from 'vitest'
import { ManualClock, type OnceOptions } from '../../../src/index.js'
import { runOnce } from '../../../src/jobs/once.js'
import { collectEvents } from '../../contract/events.js'
import { runtimeFixture, trackPromise, unavailable } from '../../support/intercepting-engine.js'
import { inMemory, MetricsCollector } from '../otel/metrics-collector.js'

const job = (): string => 'sent'

test.for([
  { every: 60_000, wallMs: 120_000, at: 120_000 },
  { every: 60_000, wallMs: 178_999, at: 120_000 },
  { every: 60_000, wallMs: 179_000, at: 180_000 },
  { every: 1_000, wallMs: 5_899, at: 5_000 },
  { every: 1_000, wallMs: 5_900, at: 6_000 },
])('`every: $every` at $wallMs ms means the tick $at', async ({ every, wallMs, at }) => {
  const holdfast = await inMemory({ clock: new ManualClock(wallMs) })
  const events = collectEvents('holdfast:tick', 'poll')
  await holdfast.once('poll', { every }, job)
  expect(await holdfast.once('poll', { at: new Date(at) }, job)).toEqual({ ran: false, reason: 'done' })
  expect(events.map((event) => event.at)).toEqual([at, at])
})

test.for([
  [{}, /either the at or the every option, but got neither/],
  [{ at: 1, every: 1 }, /either the at or the every option, but got both/],
  [{ at: '2030-01-01' }, /at must be a Date or epoch milliseconds, but is the string/],
  [{ at: new Date(NaN) }, /at is an invalid Date/],
  [{ at: -1 }, /at must be a whole number from 0/],
  [{ every: 0 }, /every must be a whole number from 1/],
  [{ every: '1h' }, /every must be a number/],
  [{ at: 1, overlap: 1 }, /overlap must be a boolean/],
  [{ at: 1, maxHold: 0 }, /maxHold must be from 1/],
  [{ at: 1, waitTime: 1 }, /Unknown key 'waitTime' in once options/],
] as const)('rejects the options %j before any I/O', async ([options, message]) => {
  const { runtime, engine } = runtimeFixture()
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  await expect(runOnce(runtime, target, { options: options as OnceOptions, callback: job })).rejects.toThrow(
    message,
  )
  expect(engine.requests).toEqual([])
})

test('a call without a job does not use up the tick', async () => {
  const holdfast = await inMemory()
  await expect(holdfast.once('x', { at: 1 }, 'job' as never)).rejects.toThrow(/The job must be a function/)
  expect(await holdfast.once('x', { at: 1 }, job)).toMatchObject({ ran: true })
})

test('the cron coordinator rejects unknown options and keys that node-cron does not make', async () => {
  const holdfast = await inMemory()
  expect(() => holdfast.cronCoordinator({ every: 1 } as object)).toThrow(/Unknown key 'every'/)
  await expect(holdfast.cronCoordinator().shouldRun('report')).rejects.toThrow(/a colon and an ISO time/)
})

test('skips a tick if a plain lock of the same name stays held for `commandTimeout`', async () => {
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  await holdfast.lock('x').acquire()
  const run = trackPromise(holdfast.once('x', { at: 1 }, job))
  await clock.advance(2_900)
  expect(run.settled).toBe(false)
  await clock.advance(1_200)
  expect(run.value).toEqual({ ran: false, reason: 'running' })
})

test('`maxHold` frees the later ticks of a cron task that never completes', async () => {
  const clock = new ManualClock()
  const coordinator = (await inMemory({ clock })).cronCoordinator({ maxHold: 1_000 })
  const [first, second] = [`x:${new Date(1).toISOString()}`, `x:${new Date(2).toISOString()}`]
  expect(await coordinator.shouldRun(first)).toBe(true)
  await clock.advance(31_000)
  expect(await coordinator.shouldRun(second)).toBe(true)
  await expect(coordinator.onComplete(first)).rejects.toMatchObject({ reason: 'max-hold' })
  await coordinator.onComplete(second)
})

test('renews the lock of a job that outlasts `defaults.leaseTime`, so that the next tick cannot overlap it', async () => {
  const clock = new ManualClock()
  const coordinator = (await inMemory({ clock, defaults: { leaseTime: 1_000 } })).cronCoordinator()
  const [first, second] = [`x:${new Date(1).toISOString()}`, `x:${new Date(2).toISOString()}`]
  expect(await coordinator.shouldRun(first)).toBe(true)
  await clock.advance(60_000)
  expect(await coordinator.shouldRun(second)).toBe(false)
  await coordinator.onComplete(first)
})

test('close() waits for a running job, and refuses new ticks', async () => {
  const holdfast = await inMemory()
  let closing: Promise<void> | undefined
  const run = await holdfast.once('x', { at: 1 }, async ({ signal }) => {
    closing = holdfast.close()
    await expect(holdfast.once('x', { at: 1 }, job)).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
    return signal.aborted
  })
  expect(run).toEqual({ ran: true, value: false })
  await closing
})

test('a claim that is never answered has an unknown outcome, runs no job and releases the lock', async () => {
  const { runtime, engine, clock, lock } = runtimeFixture()
  let claimCount = 0
  engine.interceptor = async ({ op }, send) => {
    if (op !== 'tick.claim') return send()
    if (++claimCount > 1) return unavailable('not-applied')
    await send()
    return unavailable('unknown')
  }
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const run = trackPromise(runOnce(runtime, target, { options: { at: 1 }, callback: job }))
  await clock.advance(3_000)
  expect(run.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  expect(await lock().isLocked()).toBe(false)
})

test('`holdfast.job.ticks` counts calls by outcome, and starts each outcome at 0', async () => {
  const collector = new MetricsCollector()
  const holdfast = await inMemory()
  await holdfast.once('x', { at: 1 }, () => holdfast.once('x', { at: 2 }, job))
  await holdfast.once('x', { at: 1 }, job)
  await holdfast.once('x', { at: 0 }, job)
  const series = await collector.series('holdfast.job.ticks')
  const counts = Object.fromEntries(
    series.map(({ attributes, value }) => [String(attributes['holdfast.outcome']), value]),
  )
  expect(counts).toEqual({ ran: 1, running: 1, done: 2, failed: 0 })
})
