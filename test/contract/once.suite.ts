/** What `once()` and the cron coordinator promise on every store. */
import { describe, expect, test } from 'vitest'
import {
  ManualClock,
  type Holdfast,
  type JobLease,
  type JobStatus,
  type OnceOptions,
  type OnceResult,
} from '../../src/index.ts'
import { pastTick } from '../support/ticks.ts'
import { Gate } from './concurrency.ts'
import { collectEvents } from './events.ts'
import type { Harness } from './harness.ts'
import { engineOf } from './latency-environment.ts'

const DONE = { ran: false, reason: 'done' }
const RUNNING = { ran: false, reason: 'running' }
const RAN = { ran: true, value: 'sent' }
const RETRY = { attempts: 3 }
const HOUR_MS = 3_600_000

const job = (): string => 'sent'

/** The helpers of one test, which has its own job name. */
class JobFixture {
  readonly name: string
  /** The store's wall clock when the test started. */
  readonly nowMs: number
  readonly #harness: Harness

  constructor(harness: Harness) {
    this.#harness = harness
    this.name = harness.uniqueName()
    this.nowMs = harness.time === 'manual' ? new ManualClock().wall() + harness.env.now() : Date.now()
  }

  /** Returns a tick in the past. A manual clock is in 1970. */
  at(offsetMs: number): number {
    return this.#harness.time === 'manual' ? offsetMs : pastTick(offsetMs)
  }

  /** Runs a job that returns at once. */
  tick(holdfast: Holdfast, at: number, options?: OnceOptions): Promise<OnceResult<string>> {
    return this.#harness.env.settled(holdfast.once(this.name, { at, ...options }, job))
  }

  /** Runs a job that throws. */
  async fail(holdfast: Holdfast, at: number, options?: OnceOptions): Promise<void> {
    const run = holdfast.once(this.name, { at, ...options }, () => Promise.reject(new Error('secret')))
    await expect(this.#harness.env.settled(run)).rejects.toThrow('secret')
  }

  /** Starts a job and takes its lock away, as its process's death would. Resolves to the function that ends the job. */
  async crash(holdfast: Holdfast, options: OnceOptions): Promise<() => Promise<unknown>> {
    const end = await this.begin(holdfast, options)
    await this.#harness.env.settled((await this.#harness.env.holdfast()).lock(this.name).forceRelease())
    return () => expect(end()).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
  }

  async status(holdfast: Holdfast): Promise<JobStatus | undefined> {
    return (await this.#harness.env.settled(holdfast.jobs({ pattern: this.name })))[0]
  }

  /** Starts a long job, and resolves to the function that ends it. */
  async begin(holdfast: Holdfast, options: OnceOptions): Promise<() => Promise<OnceResult<string>>> {
    const { env } = this.#harness
    let endJob: ((value: string) => void) | undefined
    const run = holdfast.once(this.name, options, () => new Promise<string>((resolve) => (endJob = resolve)))
    await env.until(() => endJob !== undefined, 'the job has started')
    return () => {
      endJob?.('sent')
      return env.settled(run)
    }
  }
}

export function onceSuite(harness: Harness): void {
  describe('once', () => {
    declareAtMostOnce(harness)
    declareOverlap(harness)
    declareFailures(harness)
    declareRecord(harness)
    declareAttempts(harness)
    declareCoordinator(harness)
  })
}

async function setUp(harness: Harness): Promise<readonly [JobFixture, Holdfast, Holdfast]> {
  return [new JobFixture(harness), await harness.env.holdfast(), await harness.env.holdfast()]
}

function declareAtMostOnce(harness: Harness): void {
  test('runs a tick once, even after its host has closed, and skips earlier ticks', async () => {
    const [fixture, first, late] = await setUp(harness)
    expect(await fixture.tick(first, fixture.nowMs)).toEqual(RAN)
    await harness.env.settled(first.close())
    expect(await fixture.tick(late, fixture.nowMs)).toEqual(DONE)
    expect(await fixture.tick(late, fixture.nowMs - 1)).toEqual(DONE)
    expect(await fixture.tick(late, fixture.nowMs + 1)).toEqual(RAN)
    expect(await harness.env.settled(late.once(`${fixture.name}:other`, { at: fixture.nowMs }, job))).toEqual(
      RAN,
    )
  })

  test('runs each tick for exactly one of several concurrent callers', async () => {
    const [fixture, one, other] = await setUp(harness)
    for (let at = fixture.at(0); at < fixture.at(5); at++) {
      const calls = [one, other, one, other].map((holdfast) => holdfast.once(fixture.name, { at }, job))
      const results = await harness.env.settled(Promise.all(calls))
      expect(results.sort((a, b) => Number(b.ran) - Number(a.ran))).toEqual([RAN, DONE, DONE, DONE])
    }
  })

  test('does not touch the lock for a tick that is done', async () => {
    const [fixture, one, late] = await setUp(harness)
    await fixture.tick(one, fixture.at(1))
    const attempts = collectEvents('holdfast:acquire:start', fixture.name)
    expect(await fixture.tick(late, fixture.at(1))).toEqual(DONE)
    expect(attempts).toEqual([])
  })

  harness.timed(
    'runs a tick although a caller that has started no run holds the lock for a moment',
    async () => {
      const { env } = harness
      const [fixture, one, other] = await setUp(harness)
      await fixture.tick(other, fixture.at(1))
      const lease = await env.settled(other.lock(fixture.name).acquire())
      const refusals = collectEvents('holdfast:acquire:timeout', fixture.name)
      const run = one.once(fixture.name, { at: fixture.at(2) }, job)
      await env.until(() => refusals.length > 1, 'the call has retried')
      await env.settled(lease.release())
      expect(await env.settled(run)).toEqual(RAN)
    },
  )

  test("rejects a tick more than 60 s ahead of the store's clock, and leaves the job to the others", async () => {
    const [fixture, wrong, right] = await setUp(harness)
    const ahead = fixture.tick(wrong, fixture.nowMs + HOUR_MS)
    await expect(ahead).rejects.toThrow(RangeError)
    await expect(ahead).rejects.toThrow(
      /is 3[56]\d{5} ms ahead of the store's clock, but may be at most 60000/,
    )
    expect(await fixture.tick(right, fixture.nowMs)).toEqual(RAN)
    expect(await fixture.tick(right, fixture.nowMs + 59_000)).toEqual(RAN)
  })

  test('does not list the records of a job as locks', async () => {
    const [fixture, holdfast] = await setUp(harness)
    await fixture.tick(holdfast, fixture.at(1))
    const listed = []
    for await (const lock of holdfast.locks({ pattern: `*${fixture.name}*` })) listed.push(lock)
    expect(listed.filter(({ name }) => name.includes('holdfast_tick'))).toEqual([])
  })
}

function declareOverlap(harness: Harness): void {
  test('skips a tick while an earlier one runs, says so, and lets a later caller run it', async () => {
    const [fixture, one, other] = await setUp(harness)
    const events = collectEvents('holdfast:tick', fixture.name)
    const end = await fixture.begin(one, { at: fixture.at(1) })
    const attempts = collectEvents('holdfast:acquire:start', fixture.name)
    expect(await fixture.tick(other, fixture.at(1))).toEqual(DONE)
    expect(await fixture.tick(other, fixture.at(2))).toEqual(RUNNING)
    expect(await fixture.tick(one, fixture.at(2))).toEqual(RUNNING)
    expect(attempts).toHaveLength(2)
    expect(await end()).toEqual(RAN)
    expect(await fixture.tick(other, fixture.at(2))).toEqual(RAN)
    const outcomes = events.map(({ at, outcome }) => `${at - fixture.at(0)} ${outcome}`)
    expect(outcomes).toEqual(['1 done', '2 running', '2 running', '1 ran', '2 ran'])
  })

  test('does not re-enter from inside its own job', async () => {
    const [fixture, holdfast] = await setUp(harness)
    const run = holdfast.once(fixture.name, { at: fixture.at(1) }, () =>
      holdfast.once(fixture.name, { at: fixture.at(2) }, job),
    )
    expect(await harness.env.settled(run)).toEqual({ ran: true, value: RUNNING })
  })

  test('with `overlap`, starts a tick beside an earlier one, but still only once', async () => {
    const [fixture, one, other] = await setUp(harness)
    const end = await fixture.begin(one, { at: fixture.at(1), overlap: true })
    expect(await fixture.tick(other, fixture.at(1), { overlap: true })).toEqual(DONE)
    expect(await fixture.tick(other, fixture.at(2), { overlap: true })).toEqual(RAN)
    expect(await fixture.tick(one, fixture.at(2), { overlap: true })).toEqual(DONE)
    expect(await end()).toEqual(RAN)
  })
}

function declareFailures(harness: Harness): void {
  test("rejects with the job's error, does not repeat that tick, and runs the next", async () => {
    const [fixture, one, other] = await setUp(harness)
    const events = collectEvents('holdfast:tick', fixture.name)
    const error = new Error('no printer')
    const run = one.once(fixture.name, { at: fixture.at(1) }, () => Promise.reject(error))
    await expect(harness.env.settled(run)).rejects.toBe(error)
    expect(events).toMatchObject([{ at: fixture.at(1), outcome: 'failed', error }])
    expect(await fixture.tick(other, fixture.at(1))).toEqual(DONE)
    expect(await fixture.tick(other, fixture.at(2))).toEqual(RAN)
  })

  test('leaves the tick to other hosts if it cannot use the lock', async () => {
    const [fixture, holdfast] = await setUp(harness)
    await harness.env.writeUnrelatedData(fixture.name, 'list')
    await expect(fixture.tick(holdfast, fixture.at(1))).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE' })
    await harness.env.remove(fixture.name)
    expect(await fixture.tick(holdfast, fixture.at(1))).toEqual(RAN)
  })

  harness.testWithoutSessions("rejects if unrelated data has the tick record's name", async () => {
    const [fixture, holdfast] = await setUp(harness)
    const key = `holdfast_tick:${fixture.name}`
    await harness.env.writeUnrelatedData(key, 'list')
    await expect(fixture.tick(holdfast, fixture.at(1))).rejects.toMatchObject({
      code: 'HOLDFAST_WRONG_TYPE',
      key,
    })
  })
}

function declareRecord(harness: Harness): void {
  test('records the last run for all hosts, and keeps the time of the last success', async () => {
    const [fixture, reader] = await setUp(harness)
    const runner = await harness.env.holdfast({ identity: { name: 'billing', host: 'höst-1' } })
    expect(await fixture.status(reader)).toBeUndefined()
    const end = await fixture.begin(runner, { at: fixture.at(1) })
    expect(await fixture.status(reader)).toEqual({
      name: fixture.name,
      tick: fixture.at(1),
      attempt: 1,
      outcome: 'running',
      startedAt: expect.any(Number) as number,
      process: { name: 'billing', host: 'höst-1', pid: process.pid },
    })
    await end()
    const { outcome, startedAt = NaN, endedAt, lastSuccessAt } = (await fixture.status(reader)) ?? {}
    expect([outcome, lastSuccessAt]).toEqual(['succeeded', endedAt])
    expect(endedAt).toBeGreaterThanOrEqual(startedAt)
    const events = collectEvents('holdfast:tick', fixture.name)
    await fixture.fail(reader, fixture.at(2))
    expect(await fixture.status(runner)).toMatchObject({
      tick: fixture.at(2),
      outcome: 'failed',
      lastSuccessAt,
    })
    await fixture.tick(runner, fixture.at(2))
    expect(events).toMatchObject([{ lastSuccessAt }, { outcome: 'done', lastSuccessAt }])
  })

  test('lists the jobs that match a pattern by name', async () => {
    const { env } = harness
    const [fixture, holdfast] = await setUp(harness)
    const names = ['/a', '/a:run', '/b ü*'].map((suffix) => fixture.name + suffix)
    for (const name of [fixture.name, ...names].reverse())
      await env.settled(holdfast.once(name, { at: fixture.at(1) }, job))
    const jobs = await env.settled(holdfast.jobs({ pattern: `${fixture.name}/*` }))
    expect(jobs).toMatchObject(names.map((name) => ({ name, outcome: 'succeeded' })))
  })

  test('with `overlap`, an earlier run that ends later counts as a success, but not as the last run', async () => {
    const [fixture, one, other] = await setUp(harness)
    const end = await fixture.begin(one, { at: fixture.at(1), overlap: true })
    expect(await fixture.status(other)).toMatchObject({ outcome: 'running' })
    await fixture.fail(other, fixture.at(2), { overlap: true })
    await end()
    const lastSuccessAt = expect.any(Number) as number
    expect(await fixture.status(other)).toMatchObject({
      tick: fixture.at(2),
      outcome: 'failed',
      lastSuccessAt,
    })
  })

  test('after a reset, the job is not listed and its tick runs again, even if a run was in progress', async () => {
    const [fixture, one, operator] = await setUp(harness)
    const reset = () => harness.env.settled(operator.resetJob(fixture.name))
    expect(await reset()).toBe(false)
    await fixture.tick(one, fixture.at(1))
    const end = await fixture.begin(one, { at: fixture.at(2) })
    expect(await reset()).toBe(true)
    expect(await end()).toEqual(RAN)
    expect(await fixture.status(operator)).toBeUndefined()
    await fixture.fail(one, fixture.at(2))
    expect(await fixture.status(operator)).toMatchObject({ attempt: 1, lastSuccessAt: undefined })
  })

  harness.testWithoutSessions("runs the job although unrelated data has the run record's name", async () => {
    const [fixture, holdfast] = await setUp(harness)
    await harness.env.writeUnrelatedData(`holdfast_tick:${fixture.name}:holdfast_run`, 'list')
    expect(await fixture.tick(holdfast, fixture.at(1))).toEqual(RAN)
    expect(await fixture.status(holdfast)).toMatchObject({ tick: fixture.at(1), outcome: 'unknown' })
  })
}

function declareAttempts(harness: Harness): void {
  test('runs a failed tick up to `attempts` times, and only while it is the latest', async () => {
    const [fixture, one, other] = await setUp(harness)
    for (const holdfast of [one, other, one]) await fixture.fail(holdfast, fixture.at(1), RETRY)
    expect(await fixture.tick(other, fixture.at(1), RETRY)).toEqual({ ...DONE, outcome: 'failed' })
    expect(await fixture.status(other)).toMatchObject({ attempt: 3, outcome: 'failed' })
    await fixture.fail(one, fixture.at(2), RETRY)
    expect(await fixture.tick(other, fixture.at(1), { attempts: 9 })).toEqual({ ...DONE, outcome: 'unknown' })
  })

  test('gives the next attempt to one of several concurrent callers, and never repeats its success', async () => {
    const [fixture, one, other] = await setUp(harness)
    await fixture.fail(one, fixture.at(1))
    const attempt = (holdfast: Holdfast) =>
      holdfast.once(fixture.name, { at: fixture.at(1), ...RETRY }, (lease: JobLease) => lease.tick)
    const results = await harness.env.settled(Promise.all([one, other, one, other].map(attempt)))
    expect(results.filter(({ ran }) => ran)).toEqual([
      { ran: true, value: { at: fixture.at(1), attempt: 2 } },
    ])
    expect(await fixture.tick(other, fixture.at(1), RETRY)).toEqual({ ...DONE, outcome: 'succeeded' })
  })

  harness.timed(
    'a slow host does not repeat an attempt that has failed since it read the record',
    async () => {
      const { env } = harness
      const [fixture, fast, slow] = await setUp(harness)
      const attempts: number[] = []
      const failingJob = ({ tick }: JobLease): never => {
        attempts.push(tick.attempt)
        throw new Error('no printer')
      }
      const attempt = (holdfast: Holdfast) =>
        Promise.allSettled([holdfast.once(fixture.name, { at: fixture.at(1), ...RETRY }, failingJob)])
      await env.settled(attempt(fast))

      const engine = engineOf(slow)
      const execute = engine.execute.bind(engine)
      const [hasRead, mayLock] = [new Gate(), new Gate()]
      engine.execute = async (operation, delivery) => {
        if (operation.op === 'lock.acquire') {
          hasRead.open()
          await mayLock.opened
        }
        return execute(operation, delivery)
      }
      const late = attempt(slow)
      await env.settled(hasRead.opened)
      await env.settled(attempt(fast))
      mayLock.open()
      expect(await env.settled(late)).toMatchObject([{ value: DONE }])
      for (const holdfast of [slow, fast]) await env.settled(attempt(holdfast))
      expect(attempts).toEqual([1, 2, 3])
    },
  )

  test('does not retry a run that is in progress, whichever lock it holds', async () => {
    const [fixture, one, other] = await setUp(harness)
    await fixture.fail(one, fixture.at(1))
    const end = await fixture.begin(one, { at: fixture.at(1), ...RETRY })
    expect(await fixture.tick(other, fixture.at(1), RETRY)).toEqual({ ...DONE, outcome: 'running' })
    expect(await fixture.tick(other, fixture.at(1), { ...RETRY, overlap: true })).toEqual({
      ...DONE,
      outcome: 'running',
    })
    expect(await fixture.tick(other, fixture.at(2), RETRY)).toEqual(RUNNING)
    await end()
  })

  test('reports a run without its lock as crashed, and retries it only with `attempts`', async () => {
    const [fixture, one, other] = await setUp(harness)
    const end = await fixture.crash(one, { at: fixture.at(1) })
    expect(await fixture.status(other)).toMatchObject({ outcome: 'crashed', endedAt: undefined })
    expect(await fixture.tick(other, fixture.at(1))).toEqual(DONE)
    expect(await fixture.tick(other, fixture.at(1), RETRY)).toEqual(RAN)
    await end()
    expect(await fixture.status(other)).toMatchObject({ attempt: 2, outcome: 'succeeded' })
  })

  harness.timed(
    'retries a tick whose host stopped at the claim, and that host does not run it later',
    async () => {
      const { env } = harness
      const [fixture, stopped, other] = await setUp(harness)
      const engine = engineOf(stopped)
      const execute = engine.execute.bind(engine)
      // The first tick finds no record, and the second finds that of the first.
      for (const at of [fixture.at(1), fixture.at(2)]) {
        const [hasClaimed, mayContinue] = [new Gate(), new Gate()]
        engine.execute = async (operation, delivery) => {
          const reply = await execute(operation, delivery)
          if (operation.op === 'tick.claim') {
            hasClaimed.open()
            await mayContinue.opened
          }
          return reply
        }
        const late = stopped.once(fixture.name, { at }, job)
        await env.settled(hasClaimed.opened)
        expect(await fixture.tick(other, at, RETRY)).toEqual({ ...DONE, outcome: 'running' })
        await env.settled(other.lock(fixture.name).forceRelease())
        expect(await fixture.status(other)).toMatchObject({ tick: at, attempt: 1, outcome: 'crashed' })
        expect(await fixture.tick(other, at, RETRY)).toEqual(RAN)
        mayContinue.open()
        expect(await env.settled(late)).toEqual(DONE)
        expect(await fixture.status(other)).toMatchObject({ tick: at, attempt: 2, outcome: 'succeeded' })
      }
    },
  )

  test('tells a skipped caller that the last attempt has crashed', async () => {
    const [fixture, one, other] = await setUp(harness)
    await fixture.fail(one, fixture.at(1))
    const end = await fixture.crash(one, { at: fixture.at(1), attempts: 2 })
    expect(await fixture.tick(other, fixture.at(1), { attempts: 2 })).toEqual({ ...DONE, outcome: 'crashed' })
    await end()
  })
}

function declareCoordinator(harness: Harness): void {
  test('the cron coordinator elects one host for each key, and holds the lock until `onComplete`', async () => {
    const { env } = harness
    const [fixture, first, second] = await setUp(harness)
    const [one, other] = [first.cronCoordinator(), second.cronCoordinator()]
    const keyAt = (atMs: number): string => `${fixture.name}:${new Date(atMs).toISOString()}`
    expect(await env.settled(one.shouldRun(keyAt(fixture.at(1))))).toBe(true)
    expect(await env.settled(other.shouldRun(keyAt(fixture.at(1))))).toBe(false)
    expect(await env.settled(other.shouldRun(keyAt(fixture.at(2))))).toBe(false)
    const events = collectEvents('holdfast:tick', fixture.name)
    await env.settled(one.onComplete(keyAt(fixture.at(1))))
    expect(events).toMatchObject([{ outcome: 'unknown' }])
    expect(await fixture.status(second)).toMatchObject({ outcome: 'unknown', lastSuccessAt: undefined })
    expect(await fixture.tick(second, fixture.at(1), RETRY)).toEqual({ ...DONE, outcome: 'unknown' })
    expect(await env.settled(second.lock(fixture.name).isLocked())).toBe(false)
    expect(await env.settled(other.shouldRun(keyAt(fixture.at(1))))).toBe(false)
    expect(await env.settled(other.shouldRun(keyAt(fixture.at(3))))).toBe(true)
    await env.settled(other.onComplete(keyAt(fixture.at(3))))
    await expect(env.settled(one.shouldRun(keyAt(fixture.nowMs + HOUR_MS)))).rejects.toThrow(RangeError)
  })
}
