/** The parts of `once()` that do not depend on the store. The rest is in test/contract/once.suite.ts. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { EngineError, newDelivery } from '../../../src/engine/engine.ts'
import { runNameOf, tickNameOf } from '../../../src/engine/operations/tick.ts'
import { connect, ManualClock, type OnceOptions } from '../../../src/index.ts'
import { listJobs, resetJob } from '../../../src/jobs/job-status.ts'
import { runOnce } from '../../../src/jobs/once.ts'
import { Gate } from '../../contract/concurrency.ts'
import { collectEvents } from '../../contract/events.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
} from '../../support/intercepting-engine.ts'
import { interceptOnce, replyWith } from '../../support/interceptors.ts'
import { inMemory, MetricsCollector } from '../otel/metrics-collector.ts'
import { pastTick } from '../../support/ticks.ts'

const job = (): string => 'sent'
const RAN = { ran: true, value: 'sent' }
const DONE = { ran: false, reason: 'done' }
const DAY_MS = 86_400_000

const refuse: Interceptor = () =>
  Promise.reject(new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' }))

/** A job on an engine whose replies the test controls. */
function interceptedJob() {
  const fixture = runtimeFixture()
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const run = (options: OnceOptions, callback: () => unknown = job) =>
    runOnce(fixture.runtime, target, { options, callback })
  const status = async () => (await listJobs(fixture.runtime, 'x', ''))[0]
  return { ...fixture, run, status }
}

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
  [{ at: '2030-01-01' }, /at must be a Date, .* or epoch milliseconds, but is the string/],
  [{ at: null }, /at must be a Date, .* but is null/],
  [
    { at: Temporal.PlainDateTime.from('2030-01-01T03:00') },
    /ZonedDateTime .* but is a Temporal.PlainDateTime$/,
  ],
  [{ every: Temporal.Duration.from({ hours: 1 }) }, /every must be a number, .*total\('milliseconds'\)/],
  [{ at: 1, maxHold: Temporal.Duration.from({ hours: 1 }) }, /maxHold must be .*total\('milliseconds'\)/],
  [Temporal.Duration.from({ hours: 1 }), /once options must be an object, but are a Temporal.Duration/],
  [{ at: new Date(NaN) }, /at is an invalid Date/],
  [{ at: -1 }, /at must be a whole number from 0/],
  [{ every: 0 }, /every must be a whole number from 1/],
  [{ every: '1h' }, /every must be a number/],
  [{ at: 1, signal: {} }, /signal must be an AbortSignal/],
  [{ at: 1, overlap: 1 }, /overlap must be a boolean/],
  [{ at: 1, maxHold: 0 }, /maxHold must be from 1/],
  [{ at: 1, attempts: 0 }, /attempts must be a whole number from 1/],
  [{ at: 1, leaseTime: 99 }, /leaseTime with renew: true must be from 100/],
  [{ at: 1, leaseTime: 500, renew: false }, /renew must be true/],
  [{ at: 1, unavailableAfter: -1 }, /unavailableAfter must be from 0/],
  [{ at: 1, waitTime: 1 }, /Unknown key 'waitTime' in once options/],
] as const)('rejects the options %j before any I/O', async ([options, message]) => {
  const { runtime, engine } = runtimeFixture()
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  await expect(runOnce(runtime, target, { options: options as OnceOptions, callback: job })).rejects.toThrow(
    message,
  )
  expect(engine.requests).toEqual([])
})

test('an Instant, a ZonedDateTime and a Date of one time are one tick, also without the global Temporal', async () => {
  const holdfast = await inMemory()
  const instant = Temporal.Instant.fromEpochMilliseconds(pastTick(1)).add({ nanoseconds: 999_999 })
  const others = [instant.toZonedDateTimeISO('Asia/Kathmandu'), new Date(pastTick(1))]
  vi.stubGlobal('Temporal', undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  expect(await holdfast.once('x', { at: instant }, ({ tick }) => tick.at)).toEqual({
    ran: true,
    value: pastTick(1),
  })
  for (const at of others)
    expect(await holdfast.once('x', { at }, job)).toEqual({ ran: false, reason: 'done' })
})

test('a call without a job does not use up the tick', async () => {
  const holdfast = await inMemory()
  await expect(holdfast.once('x', { at: pastTick(1) }, 'job' as never)).rejects.toThrow(
    /The job must be a function/,
  )
  expect(await holdfast.once('x', { at: pastTick(1) }, job)).toMatchObject({ ran: true })
})

test('the cron coordinator rejects invalid options, and keys that node-cron does not make', async () => {
  const holdfast = await inMemory()
  expect(() => holdfast.cronCoordinator({ every: 1 } as object)).toThrow(/Unknown key 'every'/)
  expect(() => holdfast.cronCoordinator({ renew: true, maxHold: 0 })).toThrow(/maxHold must be from 1/)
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
  const run = await holdfast.once('x', { at: pastTick(1) }, async ({ signal }) => {
    closing = holdfast.close()
    await expect(holdfast.once('x', { at: pastTick(1) }, job)).rejects.toMatchObject({
      code: 'HOLDFAST_CLOSED',
    })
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
  await clock.advance(300_000)
  expect(run.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  expect(await lock().isLocked()).toBe(false)
})

test.for(['tick.inspect', 'lock.acquire', 'tick.claim'])(
  'retries %s for `unavailableAfter`, and publishes one failure after that',
  async (failing) => {
    const { engine, clock, run } = interceptedJob()
    const [events, failures] = [
      collectEvents('holdfast:tick', 'x'),
      collectEvents('holdfast:acquire:failed', 'x'),
    ]
    const during = async (outageMs: number, options: OnceOptions) => {
      const endMs = clock.now() + outageMs
      engine.interceptor = ({ op }, send) =>
        op === failing && clock.now() < endMs ? unavailable('not-applied') : send()
      const result = trackPromise(run(options))
      await clock.advance(outageMs + 2_000)
      return result.value ?? result.error
    }
    expect(await during(8_000, { at: 1 })).toEqual(RAN)
    expect(await during(50_000, { at: 2, unavailableAfter: 60_000 })).toEqual(RAN)
    expect(failures).toEqual([])
    expect(await during(11_000, { at: 3, unavailableAfter: 10_000 })).toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
    })
    expect(events.map(({ outcome }) => outcome)).toEqual(['ran', 'ran', 'failed'])
  },
)

test('starts a burst of jobs 100 at a time, but does not let each batch wait out an outage', async () => {
  const { runtime, engine, clock } = runtimeFixture()
  const runAll = (at: number) =>
    Promise.allSettled(
      Array.from({ length: 350 }, (_, i) =>
        runOnce(
          runtime,
          { type: 'lock', name: `x${i}`, displayName: 'x' },
          { options: { at }, callback: job },
        ),
      ),
    )
  engine.interceptor = () => unavailable('not-applied')
  const failing = trackPromise(runAll(1))
  await clock.advance(1)
  expect(engine.requests.filter(({ op }) => op === 'tick.inspect')).toHaveLength(100)
  await clock.advance(310_000)
  expect(failing.settled).toBe(true)
  engine.interceptor = (_, send) => send()
  expect(await runAll(2)).toEqual(Array.from({ length: 350 }, () => ({ status: 'fulfilled', value: RAN })))
})

test('runs the tick under a new lease if an outage during the claim has outlasted the first', async () => {
  const { engine, clock, run, status } = interceptedJob()
  const endMs = clock.now() + 5_000
  engine.interceptor = ({ op }, send) =>
    ['tick.claim', 'lock.renew'].includes(op) && clock.now() < endMs ? unavailable('not-applied') : send()
  const result = trackPromise(run({ at: 1, leaseTime: 1_000 }))
  await clock.advance(7_000)
  expect([result.error, result.value]).toEqual([undefined, RAN])
  expect(await status()).toMatchObject({ outcome: 'succeeded' })
})

test.for([
  [3_000, { value: RAN }],
  [60_000, { error: { code: 'HOLDFAST_LEASE_LOST', reason: 'expired' } }],
] as const)(
  'waits briefly for that new lease if another host holds the lock for %i ms',
  async ([leaseTime, end]) => {
    const fixture = interceptedJob()
    const { engine, clock, run } = fixture
    const endMs = clock.now() + 5_000
    engine.interceptor = ({ op }, send) =>
      ['tick.claim', 'lock.renew'].includes(op) && clock.now() < endMs ? unavailable('not-applied') : send()
    const result = trackPromise(run({ at: 1, leaseTime: 1_000 }))
    await clock.advance(4_000)
    await lockInOtherProcess(fixture).acquire({ leaseTime })
    await clock.advance(8_000)
    expect(result).toMatchObject(end)
  },
)

test('a run that cannot be recorded succeeds, has an unknown outcome, and is not repeated', async () => {
  const { engine, clock, run, status } = interceptedJob()
  await expect(run({ at: 1 }, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
  const diagnoses = collectEvents('holdfast:diagnosis', 'x')
  engine.interceptor = ({ op }, send) => (op === 'record.replace' ? unavailable('not-applied') : send())
  const result = trackPromise(run({ at: 2 }))
  await clock.advance(15_000)
  expect(result.value).toEqual(RAN)
  await clock.advance(30_000)
  engine.interceptor = (_, send) => send()
  expect(diagnoses).toMatchObject([{ kind: 'run-unrecorded' }, { kind: 'run-unrecorded' }])
  expect(await status()).toMatchObject({ tick: 2, outcome: 'unknown' })
  expect(await run({ at: 2, attempts: 3 })).toEqual({ ...DONE, outcome: 'unknown' })
})

test('a job keeps its lock until its end is recorded, so that a slow write does not look like a crash', async () => {
  const { engine, clock, run, status } = interceptedJob()
  const write = new Gate()
  const delayRecord = () => {
    interceptOnce(engine, 'record.replace', (_, send) => write.opened.then(send))
    return job()
  }
  const result = run({ at: 1, attempts: 3 }, delayRecord)
  await clock.advance(100)
  expect(await status()).toMatchObject({ outcome: 'running' })
  expect(await run({ at: 1, attempts: 3 })).toMatchObject({ ran: false })
  write.open()
  expect(await result).toEqual(RAN)
  expect(await status()).toMatchObject({ attempt: 1, outcome: 'succeeded' })
})

test('a caller reports done if its tick starts between its reads of the tick and the run record', async () => {
  const { engine, clock, run } = interceptedJob()
  const [claim, finish] = [new Gate(), new Gate()]
  interceptOnce(engine, 'tick.claim', (_, send) => claim.opened.then(send))
  const winner = run({ at: 1 }, () => finish.opened)
  await clock.advance(0)
  const loser = run({ at: 1 })
  await clock.advance(0)
  const slowRead = new Gate()
  interceptOnce(engine, 'record.inspect', (_, send) => slowRead.opened.then(send))
  await clock.advance(100)
  for (const gate of [claim, slowRead]) {
    gate.open()
    await clock.advance(0)
  }
  await clock.advance(500)
  finish.open()
  await winner
  expect(await loser).toEqual(DONE)
})

test('a job does not fail because its lease expires while its end is being recorded', async () => {
  const { engine, clock, run, status } = interceptedJob()
  const startOutage = () => {
    const endMs = clock.now() + 5_000
    engine.interceptor = (_, send) => (clock.now() < endMs ? unavailable('not-applied') : send())
    return job()
  }
  const result = trackPromise(run({ at: 1, leaseTime: 1_000 }, startOutage))
  await clock.advance(8_000)
  expect([result.error, result.value]).toEqual([undefined, RAN])
  expect(await status()).toMatchObject({ outcome: 'succeeded' })
})

test('late copies of all writes neither undo a success nor erase a tick that followed a reset', async () => {
  const { runtime, engine, run, status } = interceptedJob()
  const writes: (() => Promise<unknown>)[] = []
  engine.interceptor = ({ op }, send) => {
    if (op === 'record.replace') writes.push(send)
    return send()
  }
  await run({ at: 1 })
  await resetJob(runtime, { type: 'lock', name: 'x', displayName: 'x' })
  await expect(run({ at: 1 }, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
  await run({ at: 1, attempts: 3 })
  for (const resend of [...writes, ...[...writes].reverse()]) await resend()
  expect(await status()).toMatchObject({ attempt: 2, outcome: 'succeeded' })
  expect(await run({ at: 1, attempts: 3 })).toEqual({ ...DONE, outcome: 'succeeded' })
})

test('a job that returns after losing its lease has an unknown outcome, and is not repeated', async () => {
  const { clock, run, status } = interceptedJob()
  await expect(run({ at: 1, maxHold: 1_000 }, () => clock.advance(2_000))).rejects.toMatchObject({
    reason: 'max-hold',
  })
  expect(await status()).toMatchObject({ outcome: 'unknown', lastSuccessAt: undefined })
  expect(await run({ at: 1, attempts: 3 })).toEqual({ ...DONE, outcome: 'unknown' })
})

test('the job gets one argument, a lease that is renewed to its own `leaseTime`', async () => {
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  const run = await holdfast.once('x', { at: 1, leaseTime: 90_000 }, async (...args) => {
    await clock.advance(200_000)
    return [args.length, args[0].remaining > 30_000, args[0].tick.attempt]
  })
  expect(run).toEqual({ ran: true, value: [1, true, 1] })
})

test.for([
  ['app:a_1/b-2.c', "'app:a_1/b-2.c'"],
  ["a'$(id)'", 'NAME'],
  ['--url', 'NAME'],
  ['a\n', 'NAME'],
] as const)(
  'a stored tick from the future is an error that names the reset of %j',
  async ([name, argument]) => {
    const clock = new ManualClock(DAY_MS)
    let offsetMs = 365 * DAY_MS
    const wall = clock.wall.bind(clock)
    vi.spyOn(clock, 'wall').mockImplementation(() => wall() + offsetMs)
    const holdfast = await inMemory({ clock })
    await holdfast.once(name, { every: 1_000 }, job)
    offsetMs = 0
    await expect(holdfast.once(name, { every: 1_000 }, job)).rejects.toThrow(
      new RegExp(
        String.raw`is in the future \(1971-01-02T00:00:00.000Z\).* resetJob\(\) or run: holdfast jobs ${argument} --reset`,
      ),
    )
    await holdfast.resetJob(name)
    expect(await holdfast.once(name, { every: 1_000 }, job)).toEqual(RAN)
  },
)

test.for([
  ['inside the new window', 8],
  ['at the start of the new window', 7],
] as const)('warns if a wider `every` is skipped because of a tick %s', async ([, day]) => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  const holdfast = await inMemory({ clock: new ManualClock(day * DAY_MS) })
  for (const result of [RAN, DONE]) expect(await holdfast.once('x', { every: DAY_MS }, job)).toEqual(result)
  expect(warn).not.toHaveBeenCalled()
  expect(await holdfast.once('x', { every: 7 * DAY_MS }, job)).toEqual(DONE)
  expect(warn.mock.calls).toMatchObject([
    [expect.stringContaining('another schedule'), { code: 'HOLDFAST_SCHEDULE_CHANGED' }],
  ])
})

test('jobs() leaves out the key prefix and the jobs of other prefixes, and honours `identity: false`', async () => {
  const address = `memory:${crypto.randomUUID()}`
  await using ours = await connect(address, { keyPrefix: 'a*:', identity: false })
  await using theirs = await connect(address, { keyPrefix: 'ab:' })
  await Promise.all([ours.once('x', { at: pastTick(1) }, job), theirs.once('y', { at: pastTick(1) }, job)])
  expect(await ours.jobs()).toMatchObject([{ name: 'x', process: undefined }])
  await expect(ours.jobs({ pattern: '[' })).rejects.toThrow('must be a glob pattern')
})

test('`holdfast.job.ticks` counts calls by outcome, and starts each outcome at 0', async () => {
  const collector = new MetricsCollector()
  const holdfast = await inMemory()
  await holdfast.once('x', { at: pastTick(1) }, () => holdfast.once('x', { at: pastTick(2) }, job))
  await holdfast.once('x', { at: pastTick(1) }, job)
  await holdfast.once('x', { at: pastTick(0) }, job)
  const series = await collector.series('holdfast.job.ticks')
  const counts = Object.fromEntries(
    series.map(({ attributes, value }) => [String(attributes['holdfast.outcome']), value]),
  )
  expect(counts).toEqual({ ran: 1, running: 1, done: 2, failed: 0 })
})

test('markUnknown() records a run that returns as unknown, and its tick is not repeated', async () => {
  const holdfast = await inMemory()
  await holdfast.once('x', { at: pastTick(1) }, (lease) => {
    lease.markUnknown()
  })
  expect(await holdfast.jobs()).toMatchObject([{ outcome: 'unknown', lastSuccessAt: undefined }])
  expect(await holdfast.once('x', { at: pastTick(1), attempts: 3 }, job)).toEqual({
    ...DONE,
    outcome: 'unknown',
  })
})

test.for([
  ['that the user may not read', refuse, 'HOLDFAST_UNAVAILABLE'],
  ['whose tick record holds other data', replyWith({ outcome: 'wrongType' }), 'HOLDFAST_WRONG_TYPE'],
] as const)('jobs() leaves out a job %s, unless the pattern names it', async ([, interceptor, code]) => {
  const { runtime, engine, run, status } = interceptedJob()
  await run({ at: 1 })
  await runOnce(runtime, { type: 'lock', name: 'y', displayName: 'y' }, { options: { at: 1 }, callback: job })
  engine.interceptor = (operation, send, delivery) =>
    'name' in operation && operation.name === tickNameOf('x')
      ? interceptor(operation, send, delivery)
      : send()
  expect(await listJobs(runtime, '*', '')).toMatchObject([{ name: 'y' }])
  await expect(status()).rejects.toMatchObject({ code })
})

test('jobs() rejects instead of leaving out a job whose run cannot be read during an outage', async () => {
  const { runtime, engine, clock, run } = interceptedJob()
  await run({ at: 1 })
  engine.interceptor = (operation, send) =>
    'name' in operation && operation.name === runNameOf('x') ? unavailable('not-applied') : send()
  const listing = trackPromise(listJobs(runtime, '*', ''))
  await clock.advance(10_000)
  expect(listing.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', lock: 'x' })
})

test.for([
  ['an outage', 'HOLDFAST_UNAVAILABLE'],
  ['close()', 'HOLDFAST_CLOSED'],
])('jobs() rejects if %s interrupts the search for names', async ([cause, code]) => {
  const { runtime, engine } = interceptedJob()
  vi.spyOn(engine, 'scanNames').mockImplementation(async function* () {
    if (cause === 'close()') await runtime.close()
    yield await unavailable('not-applied')
  })
  await expect(listJobs(runtime, '*', '')).rejects.toMatchObject({ code })
})

test('jobs() does not report a crash for a run that ends between its reads', async () => {
  const { engine, clock, run, status } = interceptedJob()
  const finish = new Gate()
  const running = run({ at: 1 }, () => finish.opened)
  await clock.advance(0)
  interceptOnce(engine, 'lock.inspect', async (_operation, send) => {
    finish.open()
    await running
    return send()
  })
  expect(await status()).toMatchObject({ outcome: 'succeeded' })
})

test('a run record in an unknown format is kept, and prevents retries but not the next tick', async () => {
  const { engine, run, status } = interceptedJob()
  const [name, text] = [runNameOf('x'), '{"version":2}']
  await engine.execute({ op: 'record.replace', name, expected: '', text }, newDelivery())
  expect(await run({ at: 1 })).toEqual(RAN)
  expect(await status()).toMatchObject({ tick: 1, outcome: 'unknown' })
  await expect(run({ at: 1, attempts: 3 })).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE', key: name })
  expect(await engine.execute({ op: 'record.inspect', name }, newDelivery())).toMatchObject({ text })
})

test('jobs() and resetJob() reject after close()', async () => {
  const holdfast = await inMemory()
  await holdfast.close()
  await expect(holdfast.jobs()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
  await expect(holdfast.resetJob('x')).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED', lock: 'x' })
})
