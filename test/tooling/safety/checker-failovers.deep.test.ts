/** Tests how the checker treats failovers and expiry, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import { parseArguments } from '../../../safety/runner/arguments.ts'
import { summariseCauses } from '../../../safety/report/cause-summary.ts'
import { measureRegrants } from '../../../safety/checks/liveness.ts'
import type { RollbackCause } from '../../../safety/checks/causes.ts'
import { summariseHistory } from '../../../safety/report/history-summary.ts'
import { renderReport } from '../../../safety/report/report-page.ts'
import { TOPOLOGIES } from '../../../safety/topologies/topology.ts'
import { A, B, Scenario, LOCK, TTL } from './scenario.ts'

const newScenario = (): Scenario => new Scenario()

/**
 * A is granted at 10 with the deadline 998, the writes from `from` to `to` are rolled back, and B is granted at
 * 300.
 */
const grantsAcrossRollback = (from: number, to: number, why: RollbackCause): Scenario =>
  newScenario().grant(10, '1.1#1', A).coordinator(to, { is: 'rolled-back', from, why }).grant(300, '2.1#1', B)

describe('after a failover that lost recent writes, the safety checker', () => {
  test('tolerates two simultaneous holders and names the cause when the failover lost the first grant', () => {
    const scenario = grantsAcrossRollback(5, 200, 'alone')
      .release(400, '1.1#1', 'stolen')
      .release(500, '2.1#1')
    expect(scenario.failedChecks).toEqual([])
    expect(scenario.overlaps).toEqual([{ from: 300, to: 400, why: 'alone' }])
    expect(summariseCauses(scenario.history)).toEqual([{ why: 'alone', overlaps: 1, ms: 100 }])
  })

  test('reports two simultaneous holders when the first grant is older than the lost writes', () => {
    const scenario = grantsAcrossRollback(60, 200, 'alone').release(400, '1.1#1').release(500, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
    expect(summariseCauses(scenario.history)).toEqual([{ why: 'alone', overlaps: 0, ms: 0 }])
  })

  test('reports two simultaneous holders when the failover lost only renewals', () => {
    const scenario = grantsAcrossRollback(5, 200, 'renewals').release(400, '1.1#1').release(500, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
  })

  test.each([
    ['a renewal', (scenario: Scenario) => scenario.call(160, '1.1#1', { is: 'until', until: 1_148 })],
    [
      'a nested entry',
      (scenario: Scenario) => scenario.grantWith(160, '1.1#2', { owner: A, parent: '1.1#1' }),
    ],
  ])(
    "tolerates a second holder when the failover lost %s that had extended the first holder's lease",
    (_what, renew) => {
      const scenario = renew(newScenario().grant(10, '1.1#1', A))
        .coordinator(200, { is: 'rolled-back', from: 150, why: 'renewals' })
        .grant(1_020, '2.1#1', B)
      expect(scenario.failedChecks).toEqual([])
      expect(scenario.overlaps).toEqual([{ from: 1_020, to: 1_148, why: 'renewals' }])
    },
  )

  test('reports two overlapping holders if the lease was renewed after the rollback', () => {
    const scenario = grantsAcrossRollback(5, 200, 'alone')
      .call(250, '1.1#1', { is: 'until', until: 2_000 })
      .call(1_190, '2.1#1', { is: 'until', until: 2_100 })
      .release(1_900, '1.1#1')
    expect(scenario.release(1_950, '2.1#1').failedChecks).toEqual(['overlap'])
    expect(scenario.overlaps).toEqual([{ from: 300, to: 1_900 }])
  })

  test.each([
    ['tolerates a permit', { kind: 'permits', permits: 1 }, 1_050, []],
    ['reports a permit before its old expiry', { kind: 'permits', permits: 1 }, 900, ['server']],
    ['reports a permit after the next renewal', { kind: 'permits', permits: 1 }, 1_120, ['server']],
    ['reports a lock', { kind: 'lock' }, 1_050, ['server']],
  ] as const)(
    '%s that is missing on the server between a lost renewal and a later one',
    (_what, spec, at, found) => {
      const scenario = new Scenario([{ ...spec, name: LOCK }])
        .grantWith(10, '1.1#1', { owner: A, ...(spec.kind === 'permits' && { ids: [A] }) })
        .call(160, '1.1#1', { is: 'until', until: 1_148 })
        .coordinator(200, { is: 'rolled-back', from: 150, why: 'renewals' })
        .seen(at, null)
        .call(1_100, '1.1#1', { is: 'until', until: 2_080 })
        .release(1_200, '1.1#1')
      expect(scenario.failedChecks).toEqual(found)
    },
  )

  test('tolerates a lease being reported as `stolen` only when the failover lost its grant', () => {
    const recorded = (from: number): Scenario =>
      newScenario()
        .grant(10, '1.1#1', A)
        .coordinator(200, { is: 'rolled-back', from, why: 'alone' })
        .call(300, '1.1#1', { is: 'lost', reason: 'stolen' })
        .release(310, '1.1#1', 'stolen')
    expect(recorded(5).failedChecks).toEqual([])
    expect(recorded(100).failedChecks).toEqual(['theft'])
  })

  test.each([
    ['is excused if the grant was lost and its token repeated', 'alone', 5, []],
    ['is reported if the grant preceded the rollback', 'alone', 60, ['fence']],
    ['is reported if the replicas had the grant', 'renewals', 5, ['fence']],
  ] as const)('a stale write that passes the fencing check %s', (_what, why, from, found) => {
    const wrote = (scenario: Scenario, t: number, call: string): Scenario =>
      scenario
        .call(t - 1, call, { is: 'read', saw: '9.1#9' })
        .call(t, call, { is: 'write', fenced: true })
        .call(t + 1, call, { is: 'wrote' })
    const scenario = new Scenario([{ kind: 'fenced', name: LOCK }])
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .coordinator(200, { is: 'rolled-back', from, why })
      .call(240, '1.1#1', { is: 'lost', reason: 'expired' })
      .fault(190, 210)
      .grantWith(300, '2.1#1', { owner: B, token: found.length === 0 ? 7 : 8 })
    wrote(wrote(scenario, 230, '1.1#1'), 310, '2.1#1').release(400, '2.1#1')
    expect(scenario.failedChecks.filter((check) => check !== 'update')).toEqual(found)
  })

  test.each([
    ['is reported although the grant was lost', 'alone', undefined, ['token']],
    ['is reported if it preceded the second primary', 'split', 100, ['token']],
    ['is excused while two primaries grant', 'split', 5, []],
  ] as const)('a repeated clock token %s', (_what, why, takeoverAt, found) => {
    const scenario = new Scenario([{ kind: 'fenced', name: LOCK }], { clockTokens: true })
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .release(20, '1.1#1')
      .coordinator(200, { is: 'rolled-back', from: 5, why, takeoverAt })
      .grantWith(300, '2.1#1', { owner: B, token: 7 })
      .release(400, '2.1#1')
    expect(scenario.failedChecks).toEqual(found)
  })

  test('allows an owner whose release was rolled back to stay on the server until the TTL expires', () => {
    const released = (from: number): Scenario =>
      newScenario()
        .grant(10, '1.1#1', A)
        .release(100, '1.1#1')
        .coordinator(210, { is: 'rolled-back', from, why: 'alone' })
        .seen(300, A)
    expect(released(50).failedChecks).toEqual([])
    expect(released(190).failedChecks).toEqual([])
    expect(released(205).failedChecks).toEqual(['ghost'])
    expect(released(50).seen(6_000, A).failedChecks).toEqual(['ghost'])
  })
})

test('when a PostgreSQL crash loses a release, the safety checker tolerates a leftover owner but still reports two holders', () => {
  const released = newScenario().grant(10, '1.1#1', A).release(100, '1.1#1')
  const forgotten = released.coordinator(210, { is: 'rolled-back', from: 50, why: 'releases' })
  expect(forgotten.seen(300, A).failedChecks).toEqual([])
  expect(grantsAcrossRollback(5, 200, 'releases').failedChecks).toContain('overlap')
})

describe('when fair lock queue entries reappear after a failover, the safety checker', () => {
  const [C, D] = ['client-c:1', 'client-d:1']
  /** A is granted at 100, and appears in the queue again at 300. */
  const queue = (from: number): Scenario =>
    new Scenario([{ kind: 'fair', name: LOCK }])
      .grantWith(100, '1.1#1', { owner: A })
      .release(110, '1.1#1')
      .grantWith(150, '3.1#1', { owner: C })
      .release(160, '3.1#1')
      .grantWith(170, '4.1#1', { owner: D })
      .release(180, '4.1#1')
      .fault(90, 250)
      .coordinator(210, { is: 'rolled-back', from, why: 'alone' })
      .snapshot(300, [], [A])
      .snapshot(20_000, [], [A])

  test('tolerates an entry whose removal was lost in the failover', () => {
    expect(queue(90).failedChecks).toEqual([])
    expect(queue(199).failedChecks).toEqual([])
    expect(queue(205).failedChecks).toEqual(['ghost'])
  })

  test("treats an entry as removed at its owner's first grant, not at a later local hand-over", () => {
    const scenario = queue(90).grantWith(215, '1.1#2', { owner: A, until: 1_088 }).release(220, '1.1#2')
    expect(scenario.failedChecks).toEqual([])
  })

  test('reports an entry that was missing from the first server snapshot after the failover', () => {
    const late = queue(90).snapshot(400, [], [A, D]).snapshot(20_100, [], [A, D])
    expect(late.failedChecks).toEqual(['ghost'])
  })

  describe('if no snapshot showed the entry before the failover,', () => {
    /** No snapshot is taken from 200 to 1,000, and the writes from 900 to 950 are lost. */
    const giveUp = (call: string, invokedAt: number, endedAt: number): Scenario =>
      new Scenario([{ kind: 'fair', name: LOCK }])
        .grantWith(100, '1.1#1', { owner: A })
        .release(110, '1.1#1')
        .call(invokedAt, call, { is: 'invoke', lock: LOCK, waitMs: endedAt - invokedAt })
        .call(endedAt, call, { is: 'refused', why: 'HOLDFAST_WAIT_TIMEOUT' })
        .snapshot(200, [], [])
        .fault(220, 990)
        .coordinator(950, { is: 'rolled-back', from: 900, why: 'split' })
        .snapshot(1_000, [], ['client-a:2'])
        .snapshot(20_000, [], ['client-a:2'])

    test('tolerates it when its call gave up between the last snapshot and the lost writes', () => {
      expect(giveUp('1.1#2', 210, 500).failedChecks).toEqual([])
    })

    test("does not trust the old primary's snapshots during the lost writes", () => {
      // The entry came and went between the snapshots at 700 and 940, and only its arrival was replicated.
      const checksOf = (invokedAt: number, endedAt: number) =>
        giveUp('1.1#2', invokedAt, endedAt).snapshot(700, [], []).snapshot(940, [], []).failedChecks
      expect(checksOf(880, 920)).toEqual([])
      expect(checksOf(710, 790)).toEqual(['ghost'])
    })

    test.for([
      ['its call gave up after the lost writes', '1.1#2', 210, 960],
      ['the only call gave up before the last snapshot', '1.1#2', 120, 190],
      ['only a call of another process gave up', '2.1#1', 210, 500],
    ] as const)('reports it when %s', ([, call, invokedAt, endedAt]) => {
      expect(giveUp(call, invokedAt, endedAt).failedChecks).toEqual(['ghost'])
    })
  })

  test('tolerates a free lock with waiters while a reappeared entry blocks the queue', () => {
    const [again] = measureRegrants(queue(90).grantWith(20_200, '2.1#1', { owner: B }).history)
    expect(again).toMatchObject({ at: 20_200 })
    expect(again?.unexplainedMs).toBeLessThan(300)
    expect(
      measureRegrants(queue(90).grantWith(40_200, '2.1#1', { owner: B }).history)[0]?.unexplainedMs,
    ).toBeGreaterThan(20_000)
  })
})

describe('the check for expired watchdog leases', () => {
  const lost = (t = 5_000): Scenario =>
    newScenario()
      .grant(t - 2_000, '1.1#1', A)
      .call(t, '1.1#1', { is: 'lost', reason: 'expired' })

  test('reports a lease that expires although no fault was injected', () => {
    expect(lost().failedChecks).toEqual(['kept'])
  })

  test('tolerates an expired lease when a fault or a stall recently affected the holder', () => {
    expect(lost().fault(3_000, 3_100).failedChecks).toEqual([])
    expect(lost().fault(2_000, 2_100).failedChecks).toEqual(['kept'])
    expect(lost().fault(4_000, 4_100, '2.1').failedChecks).toEqual(['kept'])
    expect(lost().process(4_500, '1.1', { is: 'stall', from: 4_300 }).failedChecks).toEqual([])
  })

  test('ignores leases with a fixed lease time or an `extend` call', () => {
    const leased = newScenario()
      .grantWith(3_000, '1.1#1', { owner: A, leased: true })
      .call(5_000, '1.1#1', { is: 'lost', reason: 'expired' })
    expect(leased.failedChecks).toEqual([])
    expect(lost().call(3_500, '1.1#1', { is: 'extend', ttlMs: TTL }).failedChecks).toEqual([])
  })
})

test('the safety checker lets an owner stay on the server for one TTL after a failover lost its release', () => {
  const failedChecks = (lookedAt: number): string[] =>
    newScenario()
      .grant(10, '1.1#1', A)
      .release(20, '1.1#1')
      .fault(5, 30)
      .coordinator(900, { is: 'rolled-back', from: 5, why: 'other' })
      .seen(3_500, A)
      .seen(lookedAt, A).failedChecks
  expect(failedChecks(4_500)).toEqual([])
  expect(failedChecks(6_500)).toContain('ghost')
})

test('parseArguments() selects topologies, `acks` values and faults, and rejects unknown topologies and `acks` values', () => {
  expect(parseArguments([])).toMatchObject({ topologies: TOPOLOGIES, acks: ['all', 'default'] })
  const others = ['postgres', 'mariadb', 'mysql', 'postgres-standby', 'sqlite', 'zookeeper']
  expect(TOPOLOGIES).toEqual(['single', 'replicas', 'sentinel', 'cluster', 'masters', ...others])
  expect(parseArguments(['--short'])).toMatchObject({ topologies: ['single', 'replicas'] })
  const chosen = ['--shape', 'cluster', '--shape', 'sentinel', '--acks', '2', '--fault', 'slot']
  expect(parseArguments(chosen)).toMatchObject({
    topologies: ['cluster', 'sentinel'],
    acks: [2],
    faults: ['slot'],
  })
  for (const wrong of [
    ['--shape', 'ring'],
    ['--acks', 'none'],
  ])
    expect(() => parseArguments(wrong)).toThrow(TypeError)
})

test('the safety report lists each cause of overlapping holds with its remedy', () => {
  const failedChecks = grantsAcrossRollback(5, 200, 'alone')
    .fault(4, 250)
    .release(400, '1.1#1', 'stolen').history
  const parts = { server: 'Redis 7', findings: [], ...summariseHistory(failedChecks) }
  const page = renderReport(
    [
      { topology: 'single', description: 'one server', ...parts },
      { topology: 'replicas', description: 'a primary and its replicas', ...parts },
    ],
    { command: 'npm run test:safety', version: '1.2.3', date: '2026-01-31', knownLimits: '' },
  )
  expect(page).toContain('(single: 1 overlap, 100 ms; replicas: 1 overlap, 100 ms)')
  expect(page).toContain('Remedy: `acks` as a number')
})
