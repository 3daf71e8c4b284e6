/** What all queues of waiting callers are made of. */
import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { EngineError } from '../../../../src/engine/engine.js'
import { Interrupt } from '../../../../src/lease/commands/interrupt.js'
import { sleep, Sleepers } from '../../../../src/lease/commands/sleep.js'
import { PollSchedule } from '../../../../src/lease/waiting/poll-schedule.js'
import { PollTimer } from '../../../../src/lease/waiting/poll-timer.js'
import { LatchCall } from '../../../../src/lease/waiting/latch-queue.js'
import { Outage } from '../../../../src/lease/waiting/outage.js'
import { resolveHoldfastOptions, resolveWaitOptions } from '../../../../src/options/options.js'

describe('a sleep', () => {
  const asleep = (ms: number) => {
    const [clock, call] = [new ManualClock(), new Interrupt()]
    const sleepers = new Set<(word: 'told') => void>()
    const wakeable = (wake: (word: 'told') => void) => {
      sleepers.add(wake)
      return () => sleepers.delete(wake)
    }
    return { clock, call, sleepers, end: sleep<'told'>(call, { clock, ms, wakeable }) }
  }

  test('ends with its time', async () => {
    const { clock, end, sleepers } = asleep(100)
    await clock.advance(100)
    expect([await end, sleepers.size]).toEqual(['timeout', 0])
  })

  test('ends with the word that it is woken with, and leaves no timer', async () => {
    const { clock, end, sleepers } = asleep(100)
    for (const wake of sleepers) wake('told')
    expect([await end, sleepers.size, clock.pendingTimers]).toEqual(['told', 0, 0])
  })

  test('ends with its call, also if that has ended before', async () => {
    const { call, clock, end } = asleep(Infinity)
    expect(clock.pendingTimers).toBe(0)
    call.fire('reason')
    expect(await end).toBe('interrupted')
    expect(await sleep(call, { clock, ms: 100 })).toBe('interrupted')
    expect(clock.pendingTimers).toBe(0)
  })
})

test('sleepers are woken by choice, and forgotten however their sleep ends', async () => {
  const clock = new ManualClock()
  const left: number[] = []
  const sleepers: Sleepers<Interrupt, 'go'> = new Sleepers(clock, () => left.push(sleepers.size))
  const [chosen, aborted, late] = [new Interrupt(), new Interrupt(), new Interrupt()]
  const ends = [chosen, aborted, late].map((call) => sleepers.sleep(call, 100))
  sleepers.wakeAll('go', (call) => call === chosen)
  aborted.fire('reason')
  await clock.advance(100)
  expect(await Promise.all(ends)).toEqual(['go', 'interrupted', 'timeout'])
  expect(left).toEqual([2, 1, 0])
})

describe('the timer of looks', () => {
  const timer = (...pollIntervals: (number | undefined)[]) => {
    const clock = new ManualClock()
    const settings = resolveHoldfastOptions({ clock })
    const sleepers = pollIntervals.map(
      (pollInterval) => new LatchCall('x', resolveWaitOptions({ pollInterval }, settings, false), { clock }),
    )
    const fired: unknown[] = []
    const onTime = () => fired.push([clock.now(), looks.dueCause])
    const looks: PollTimer = new PollTimer({ clock, isSubscribed: () => true, sleepers, onTimer: onTime })
    return { clock, looks, fired }
  }

  test('goes by the shortest pollInterval, even if it is restarted', async () => {
    const { clock, looks, fired } = timer(undefined, 300, 900)
    looks.start(0)
    await clock.advance(100)
    looks.start(100)
    await clock.advance(10_000)
    expect(fired).toEqual([[300, 'poll']])
  })

  test('pauses once for looks that fail together, and no message shortens that', async () => {
    const { clock, looks, fired } = timer(undefined)
    looks.backOff({ nextBackoffMs: () => 50 })
    looks.backOff({ nextBackoffMs: () => 100 })
    looks.recordHint('one')
    looks.start(0)
    await clock.advance(10_000)
    expect(fired).toEqual([[50, 'message']])
  })
})

describe('the plan of looks', () => {
  const NOTHING = { pollMs: undefined }

  test('looks seldom while messages come, and often while there are none', () => {
    const hearing = new PollSchedule(() => true)
    hearing.recordReply(0, -1)
    expect(hearing.next(0, NOTHING)).toEqual({ atMs: 5_000, cause: 'poll' })
    const deaf = new PollSchedule(() => false)
    deaf.recordReply(0, -1)
    expect(deaf.next(0, NOTHING).atMs).toBeLessThan(26)
  })

  test('stays the same until the engine has answered, whoever asks', () => {
    const plan = new PollSchedule(() => true)
    plan.recordReply(0, -1)
    plan.next(0, NOTHING)
    expect(plan.next(4_000, NOTHING).atMs).toBe(5_000)
    expect(plan.next(4_000, { pollMs: 4_500 }).atMs).toBe(4_500)
    plan.recordReply(4_000, -1)
    expect(plan.next(4_000, NOTHING).atMs).toBe(9_000)
  })

  test('looks when something expires, and later and later while it does not', () => {
    const plan = new PollSchedule(() => true)
    const pauses = [0, 0, 0, 0].map(() => {
      plan.recordReply(0, 1)
      const { atMs, cause } = plan.next(0, NOTHING)
      if (cause === 'expiry') plan.recordPoll(cause)
      return atMs
    })
    expect(pauses).toEqual([5, 10, 20, 40])
    plan.recordMessage()
    plan.recordReply(0, 1)
    expect(plan.next(0, NOTHING).atMs).toBe(5)
  })

  test('a caller may want longer pauses, but not where the plan is strict', () => {
    const plan = new PollSchedule(() => true)
    plan.recordReply(0, -1)
    expect(plan.next(0, { pollMs: 60_000 }).atMs).toBe(60_000)
    plan.recordReply(0, -1, { minDelayMs: 5, maxDelayMs: 1_000, strictMax: true })
    expect(plan.next(0, { pollMs: 60_000 }).atMs).toBe(1_000)
  })
})

describe('an outage', () => {
  const outage = (waitTime?: number) => {
    const clock = new ManualClock()
    const settings = resolveHoldfastOptions({ clock, unavailableAfter: 5_000 })
    const call = new LatchCall('x', resolveWaitOptions({ waitTime }, settings, false), { clock })
    return { clock, call, outage: new Outage({ clock, settings }) }
  }

  test('ends the waiting of a call without a limit after unavailableAfter, and of no other', async () => {
    const patient = outage()
    const brief = outage(60_000)
    for (const { clock, outage: it } of [patient, brief]) {
      it.recordFailure(new Error('away'), 0)
      await clock.advance(5_000)
    }
    expect([patient, brief].map(({ call, outage: it }) => it.shouldGiveUp(call))).toEqual([true, false])
    patient.outage.recordReply()
    expect([patient.outage.shouldGiveUp(patient.call), patient.outage.error]).toEqual([false, undefined])
  })

  test('is not caused by a refusal, which ends only the call that met it', () => {
    const { call, outage: it } = outage()
    const refused = new EngineError('no rights', { kind: 'refused', outcome: 'not-applied' })
    expect(() => it.handleFailure({ call, error: refused, startedAtMs: 0 })).toThrow(refused)
    expect(() => it.throwIfFailed(call)).not.toThrow()
    const away = new EngineError('away', { kind: 'unavailable', outcome: 'not-applied' })
    it.handleFailure({ call, error: away, startedAtMs: 0 })
    expect(() => it.throwIfFailed(call)).toThrow(away)
  })

  test('is not what the end of waitTime cuts short, once the engine has answered', async () => {
    const { clock, call, outage: it } = outage(100)
    await clock.advance(100)
    expect(it.wasCutShort(call, 50)).toBe(false)
    it.recordReply()
    expect(it.wasCutShort(call, 50)).toBe(true)
    await clock.advance(1_000)
    expect(it.wasCutShort(call, 50)).toBe(false)
  })

  test('leaves the engine alone for longer each time, and is quick again after an answer', () => {
    const { outage: it } = outage()
    const pauses = Array.from({ length: 8 }, () => it.nextBackoffMs())
    expect(pauses[0]).toBeLessThan(63)
    expect(pauses.at(-1)).toBeGreaterThan(700)
    it.endOutage()
    expect(it.nextBackoffMs()).toBeGreaterThan(700)
    it.recordReply()
    expect(it.nextBackoffMs()).toBeLessThan(63)
  })
})
