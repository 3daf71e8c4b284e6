import { describe, expect, test } from 'vitest'
import type { CallEvent } from '../../../safety/history/events.ts'
import { checkCoverage } from '../../../safety/checks/checker.ts'
import {
  checkStarvation,
  countWriterWaits,
  HIGH_LATENCY_FAULT_NAME,
} from '../../../safety/checks/starvation.ts'
import type { LockSpec } from '../../../safety/workloads/lock-specs.ts'
import { mayRemain } from '../../../safety/checks/leftovers.ts'
import { A, B, Scenario, LOCK } from './scenario.ts'

type Invoked = Partial<Omit<Extract<CallEvent, { is: 'invoke' }>, 'is'>>

const WAITER = '1.1#1'
const READ_WRITE: LockSpec = { kind: 'read-write', name: LOCK }
const PERMITS: LockSpec = { kind: 'permits', name: LOCK, permits: 3 }

interface Overtaking {
  readonly spec?: LockSpec
  readonly waiter?: Invoked
  readonly others?: Invoked
  /** When the last later call is granted. */
  readonly until?: number
  readonly hasWaitlists?: boolean
}

/** A call waits from 0 on. From 1,100 on, another process gets the lock every 100 ms. */
function overtaken({
  spec = { kind: 'lock', name: LOCK },
  waiter,
  others,
  until = 6_000,
  hasWaitlists,
}: Overtaking = {}) {
  const scenario = new Scenario([spec], { hasWaitlists }).call(0, WAITER, {
    is: 'invoke',
    lock: LOCK,
    waitMs: null,
    ...waiter,
  })
  for (let t = 1_100; t <= until; t += 100)
    scenario.grantWith(t, `2.1#${t}`, { owner: `${B}${t}`, ...others }).release(t + 50, `2.1#${t}`)
  return scenario.call(until + 100, WAITER, { is: 'refused', why: 'busy' })
}

const starved = ({ history }: Scenario) => checkStarvation(history).map(({ calls: [waiter] }) => waiter)

describe('the starvation check', () => {
  test('reports a waiter once a fourth caller overtakes it after the grace period', () => {
    expect(starved(overtaken({ until: 3_400 }))).toEqual([])
    expect(starved(overtaken({ until: 3_500 }))).toEqual([WAITER])
  })

  test('runs both during a safety run and at its end', () => {
    expect(overtaken().failedChecks).toEqual(['starvation'])
    expect(overtaken().failedChecksAtEnd).toEqual(['starvation'])
  })

  test('reports a writer starved by readers, a reader starved by writers and a multi-permit request starved by smaller ones', () => {
    const [read, write] = [{ side: 'read' }, { side: 'write' }] as const
    expect(starved(overtaken({ spec: READ_WRITE, waiter: write, others: read }))).toEqual([WAITER])
    expect(starved(overtaken({ spec: READ_WRITE, waiter: read, others: write }))).toEqual([WAITER])
    expect(starved(overtaken({ spec: PERMITS, waiter: { permits: 2 } }))).toEqual([WAITER])
  })

  test('ignores single attempts, re-entry and readers that overtake another reader', () => {
    expect(starved(overtaken({ others: { waitMs: 0 } }))).toEqual([])
    expect(starved(overtaken({ others: { parent: '2.1#0' } }))).toEqual([])
    const read = { side: 'read' } as const
    expect(starved(overtaken({ spec: READ_WRITE, waiter: read, others: read }))).toEqual([])
  })

  test('ignores red locks, multi-locks and their members', () => {
    const members = (name: string): LockSpec[] => [{ kind: 'lock', name }]
    expect(starved(overtaken({ spec: { kind: 'red', name: LOCK } }))).toEqual([])
    expect(starved(overtaken({ spec: { kind: 'multi', name: LOCK, members: members('a') } }))).toEqual([])
    expect(starved(overtaken({ spec: { kind: 'multi', name: 'a', members: members(LOCK) } }))).toEqual([])
  })

  test('ignores a waiter as long as an older waiter is still waiting', () => {
    const behind = (leftAt: number) =>
      overtaken()
        .call(-10, '3.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
        .coordinator(leftAt, { is: 'gone', who: '3.1', killed: true, how: 'signal SIGKILL' })
    expect(starved(behind(3_000))).toEqual([WAITER])
    expect(starved(behind(4_000))).not.toContain(WAITER)
  })

  describe('with a waitlist, which serves the process that has waited longest', () => {
    /** Three callers overtake after the grace period. Then 3.1 is served, whose first call gave up at 1,050. */
    const withTurn = ({
      firstAt = -10,
      secondAt = 1_020,
      ...overtaking
    }: Overtaking & { firstAt?: number; secondAt?: number }) =>
      overtaken({ until: 3_400, hasWaitlists: true, ...overtaking })
        .call(firstAt, '3.1#1', { is: 'invoke', lock: LOCK, waitMs: 1_050 - firstAt })
        .call(1_050, '3.1#1', { is: 'refused', why: 'busy' })
        .call(secondAt, '3.1#2', { is: 'invoke', lock: LOCK, waitMs: null })
        .call(3_460, '3.1#2', { is: 'granted', owner: 'client-c:1', until: 4_000, ttlMs: 1_000 })
    const withSecondGrant = (at: number) =>
      withTurn({})
        .call(3_000, '3.1#3', { is: 'invoke', lock: LOCK, waitMs: null })
        .call(at, '3.1#3', { is: 'granted', owner: 'client-c:2', until: 4_000, ttlMs: 1_000 })

    test('does not count the turn of a process that was ahead, or its hand-offs', () => {
      expect(starved(withTurn({}))).toEqual([])
      expect(starved(withSecondGrant(3_470))).toEqual([])
    })

    test('counts its next turn, and every grant to a process that came later or had a break', () => {
      expect(starved(withSecondGrant(3_490))).toEqual([WAITER])
      expect(starved(withTurn({ until: 3_500 }))).toEqual([WAITER])
      expect(starved(withTurn({ firstAt: 10 }))).toEqual([WAITER])
      expect(starved(withTurn({ secondAt: 1_060 }))).toEqual([WAITER])
    })

    test('counts that turn if the store or the object has no waitlist', () => {
      expect(starved(withTurn({ hasWaitlists: false }))).toEqual([WAITER])
      expect(starved(withTurn({ spec: PERMITS }))).toEqual([WAITER])
    })
  })

  test('restarts the grace period after a fault that affects the waiter, but not after other faults', () => {
    expect(starved(overtaken().fault(1_500, 2_000, '1.1'))).toEqual([])
    expect(starved(overtaken({ until: 7_000 }).fault(1_500, 2_000, '1.1'))).toEqual([WAITER])
    expect(starved(overtaken().fault(0, 6_000, '3.1'))).toEqual([WAITER])
    expect(starved(overtaken().fault(0, 6_000, '1.1', HIGH_LATENCY_FAULT_NAME))).toEqual([WAITER])
  })

  test('extends the grace period by the time for which the waiter was stalled', () => {
    const stalled = (until: number) =>
      overtaken({ until }).process(2_500, '1.1', { is: 'stall', from: 2_000 })
    expect(starved(stalled(3_900))).toEqual([])
    expect(starved(stalled(4_000))).toEqual([WAITER])
  })

  test('tolerates overtaking a multi-permit request until the pause after a long hold has ended', () => {
    const beside = (waiter: Invoked, releasedAt: number) =>
      overtaken({ spec: PERMITS, waiter, until: 7_500 })
        .grantWith(-10, '3.1#1', { owner: 'client-c:1', until: 9_000 })
        .release(releasedAt, '3.1#1')
    expect(starved(beside({ permits: 3 }, 2_500))).toEqual([])
    expect(starved(beside({ permits: 3 }, 1_500))).toEqual([WAITER])
    expect(starved(beside({ permits: 1 }, 2_500))).toEqual([WAITER])
  })

  test('excuses a writer for 15 s after a fault of any worker', () => {
    const writer = { spec: READ_WRITE, waiter: { side: 'write' }, others: { side: 'read' } } as const
    expect(starved(overtaken(writer).fault(-12_000, -11_000, '3.1'))).toEqual([])
    expect(starved(overtaken(writer).fault(-16_000, -15_000, '3.1'))).toEqual([WAITER])
  })
})

describe('the count of judged waits', () => {
  /** A call begins at 0 behind a holder, and is served at 40. The history ends at `endAt`. */
  const served = ({ spec = READ_WRITE, waiter = { side: 'write' } }: Overtaking = {}, endAt = 5_000) =>
    new Scenario([spec])
      .grantWith(-20, '2.1#1', { owner: B })
      .call(0, WAITER, { is: 'invoke', lock: LOCK, waitMs: null, ...waiter })
      .release(30, '2.1#1')
      .call(40, WAITER, { is: 'granted', owner: A, until: 1_000, ttlMs: 1_000 })
      .release(60, WAITER)
      .seen(endAt, null)
  const counts = ({ history }: Scenario) =>
    countWriterWaits(history).map(({ judged, total }) => `${judged} of ${total}`)

  test('includes writers and large requests that wait behind a holder', () => {
    expect(counts(served())).toEqual(['1 of 1'])
    expect(counts(served({ spec: PERMITS, waiter: { permits: 2 } }))).toEqual(['1 of 1'])
    expect(counts(served().fault(-100, 4_000, null, HIGH_LATENCY_FAULT_NAME))).toEqual(['1 of 1'])
    expect(counts(served().fault(-16_000, -15_001).fault(3_001, 4_000))).toEqual(['1 of 1'])
  })

  test('includes a writer that finds the lock free but loses the race for it', () => {
    const scenario = served()
      .call(500, '3.1#1', { is: 'invoke', lock: LOCK, waitMs: null, side: 'write' })
      .grantWith(510, '2.1#2', { owner: B, side: 'read' })
      .release(520, '2.1#2')
    expect(counts(scenario)).toEqual(['2 of 2'])
  })

  test('leaves out readers, nested calls, calls that soon give up and writers that get a free lock', () => {
    expect(counts(served({ waiter: { side: 'read' } }))).toEqual(['0 of 0'])
    expect(counts(served({ waiter: { side: 'write', parent: '1.1#0' } }))).toEqual(['0 of 0'])
    expect(counts(served({ waiter: { side: 'write', waitMs: 3_000 } }))).toEqual(['0 of 0'])
    expect(
      counts(served().grantWith(500, '3.1#1', { owner: B, side: 'write' }).release(510, '3.1#1')),
    ).toEqual(['1 of 1'])
  })

  test.for([
    ['a fault less than 15 s earlier', served().fault(-15_000, -14_900, '3.1')],
    ['a fault within the next 3 s', served().fault(2_900, 3_000, '3.1')],
    ['a long hold', served().grant(-1_500, '3.1#1', 'client-c:1').release(-900, '3.1#1')],
    ['a stall of a second', served().process(2_000, '1.1', { is: 'stall', from: 1_000 })],
    [
      'stalls until its timeout',
      served({ waiter: { side: 'write', waitMs: 3_400 } }).process(2_000, '1.1', {
        is: 'stall',
        from: 1_500,
      }),
    ],
    ['the end of the run', served({}, 2_900)],
  ] as const)('does not count a wait as judged if %s would have excused it', ([, scenario]) => {
    expect(counts(scenario)).toEqual(['0 of 1'])
  })

  test('fails the coverage check if it is zero on a shared lock', () => {
    const complaints = ({ history }: Scenario) =>
      checkCoverage(history).flatMap(({ message }) => (message.includes('starvation') ? [message] : []))
    expect(complaints(served().fault(-200, -100))).toEqual([
      'the starvation check judged none of 1 waits of writers or large requests',
    ])
    expect(complaints(served())).toEqual([])
    expect(complaints(served({ spec: { kind: 'lock', name: LOCK }, waiter: {} }))).toEqual([])
  })
})

test("the safety checker reports a reservation key left after a run, although its name resembles a tombstone's", () => {
  const remains = (owner: string) =>
    mayRemain([{ kind: 'lock', name: LOCK }], { key: `redisson_unlock_latch:{${LOCK}}:${owner}`, ttlMs: 500 })
  expect(remains(B)).toBe(true)
  expect(remains('reservation')).toBe(false)
})

test('the safety checker accepts a reservation key only if it is a pause that expires', () => {
  const remains = (value: string, ttlMs: number) =>
    mayRemain([], { key: `{${LOCK}}:reservation`, ttlMs, value })
  expect([remains('3500 0 id', 500), remains('3500 0 id', -1), remains('3500 1 id', 500)]).toEqual([
    true,
    false,
    false,
  ])
})
