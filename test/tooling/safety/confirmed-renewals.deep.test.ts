/** Tests what the checker excuses with Sentinels and in a cluster, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import { checkCoverage } from '../../../safety/checks/checker.ts'
import { MUTANTS } from '../../../safety/mutants.ts'
import { TOPOLOGY_PLANS } from '../../../safety/topologies/plans.ts'
import { TOPOLOGIES } from '../../../safety/topologies/topology.ts'
import { A, B, LOCK, Scenario } from './scenario.ts'

const newScenario = (hasWitness: boolean): Scenario =>
  new Scenario(undefined, { acks: 2, replicas: 2, hasWitness })

/** A's grant is confirmed, and would expire at 998. Its renewal at 160 is within the lost writes. */
const lostRenewal = (hasWitness: boolean, why: 'renewals' | 'alone' | 'split' | 'other'): Scenario =>
  newScenario(hasWitness)
    .waited(9, A, [2, 2])
    .grant(10, '1.1#1', A)
    .call(160, '1.1#1', { is: 'until', until: 1_148 })
    .coordinator(200, { is: 'rolled-back', from: 150, why })

describe.each(['renewals', 'alone', 'split', 'other'] as const)('a failover with the cause `%s`', (why) => {
  test.each([
    [
      'a second holder',
      'overlap',
      (scenario: Scenario) => scenario.waited(1_019, B, [2, 2]).grant(1_020, '2.1#1', B),
    ],
    ['a holder that the server lacks', 'server', (scenario: Scenario) => scenario.seen(1_020, null)],
    [
      'a stolen lease',
      'theft',
      (scenario: Scenario) => scenario.call(1_020, '1.1#1', { is: 'lost', reason: 'stolen' }),
    ],
  ])('excuses %s only without a witness', (_what, check, continued) => {
    expect(continued(lostRenewal(false, why)).failedChecks).toEqual([])
    expect(continued(lostRenewal(true, why)).failedChecks).toEqual([check])
  })
})

describe('with a witness,', () => {
  const afterFailover = (hasWitness: boolean): Scenario =>
    newScenario(hasWitness).coordinator(20, { is: 'rolled-back', from: 9, why: 'split' })

  test('a removed key still excuses a second holder', () => {
    const scenario = lostRenewal(true, 'split')
      .coordinator(300, { is: 'forced', why: 'forced', from: 299, lock: LOCK, fields: [A] })
      .waited(309, B, [2, 2])
      .grant(310, '2.1#1', B)
      .release(400, '1.1#1', 'stolen')
    expect(scenario.overlaps).toEqual([{ from: 310, to: 400, why: 'forced' }])
  })

  test('a failover excuses no excess of permits without a lease', () => {
    const use = { is: 'used', semaphore: 'shared', permits: 2, invokedAt: 8, from: 10, to: 25 } as const
    const round = {
      is: 'semaphore',
      semaphore: 'own',
      from: 8,
      most: 4,
      overAt: 30,
      overMs: 5,
      left: 3,
    } as const
    const causes = (hasWitness: boolean) =>
      afterFailover(hasWitness)
        .process(26, '1.1', use)
        .process(26, '2.1', use)
        .process(40, '1.1', round)
        .overlaps.map(({ why }) => why)
    expect(causes(false)).toEqual(['split', 'split'])
    expect(causes(true)).toEqual([undefined, undefined])
  })

  test('a failover can still open a latch early, or bring a released lock back', () => {
    const scenario = afterFailover(true)
      .process(40, '1.1', { is: 'latch', latch: 'l', from: 8, lastAt: 35, openedAt: 30 })
      .waited(4, A, [2, 2])
      .grant(5, '1.1#1', A)
      .release(15, '1.1#1')
      .seen(300, A)
    expect(scenario.overlaps).toEqual([{ from: 30, to: 35, why: 'unconfirmed' }])
    expect(scenario.failedChecks).toEqual([])
  })

  test('grants may stop while a server is missing, but must resume', () => {
    const grantedAt = (t: number): Scenario =>
      newScenario(true)
        .fault(10, 20_000)
        .waited(t - 1, A, [2, 2])
        .grant(t, '1.1#1', A)
    expect(grantedAt(21_000).failedChecks).toEqual([])
    expect(grantedAt(27_000).failedChecks).toEqual(['regrant'])
  })
})

test('only a run with calm periods must have judged the wait of a writer', () => {
  const starvationFindings = (hasCalmPeriods: boolean) =>
    checkCoverage(new Scenario([{ kind: 'read-write', name: LOCK }], { hasCalmPeriods }).history).filter(
      ({ message }) => message.includes('starvation'),
    )
  expect(starvationFindings(true)).toHaveLength(1)
  expect(starvationFindings(false)).toEqual([])
})

describe('with a witness and no options,', () => {
  /** The replicas miss everything from 100 on. A is granted the lock without them at 2,500, and B by the new primary. */
  const lostGrant = (takeoverAt = 2_600, writeOffQuorum = 1): Scenario =>
    new Scenario(undefined, { acks: 'default', replicas: 2, hasWitness: true, writeOffQuorum })
      .replicaCount(2_495, 0)
      .grant(2_500, '1.1#1', A)
      .coordinator(2_700, { is: 'rolled-back', from: 100, why: 'split', takeoverAt, slots: ALL_SLOTS })
      .coordinator(2_790, { is: 'replicas', seat: 2, way: 0, inStep: 2 })
      .waited(2_799, B, [2, 2])
      .grant(2_800, '2.1#1', B)
  const ALL_SLOTS = [{ from: 0, to: 16_383 }]
  const writeOff = { is: 'write-off', seat: 1, way: 0, stoppedBy: 400 } as const

  test('a lost grant is excused only between the write-off of a replica and its promotion', () => {
    expect(lostGrant().coordinator(2_400, writeOff).overlaps).toMatchObject([{ why: 'written-off' }])
    expect(lostGrant().coordinator(2_550, writeOff).failedChecks).toEqual(['overlap'])
    expect(lostGrant(100).coordinator(2_400, writeOff).failedChecks).toEqual(['overlap'])
  })

  test('a replica that no witness has written off excuses nothing, however long it has been silent', () => {
    expect(lostGrant().failedChecks).toEqual(['overlap'])
  })

  test('a write-off excuses nothing if its grounds are too old, or concern another shard', () => {
    expect(lostGrant().coordinator(2_400, { ...writeOff, stoppedBy: 90 }).failedChecks).toEqual(['overlap'])
    expect(lostGrant().coordinator(2_400, { ...writeOff, slots: [] }).failedChecks).toEqual(['overlap'])
    expect(lostGrant().coordinator(2_400, { ...writeOff, slots: ALL_SLOTS }).failedChecks).toEqual([])
  })

  test('one Sentinel of three writes off no replica', () => {
    const afterOne = (): Scenario => lostGrant(2_600, 2).coordinator(2_300, writeOff)
    expect(afterOne().coordinator(2_400, writeOff).failedChecks).toEqual(['overlap'])
    expect(afterOne().coordinator(2_400, { ...writeOff, way: 1 }).failedChecks).toEqual([])
  })

  test('a grant must have waited for every prompt replica', () => {
    const scenario = (hasWitness: boolean) =>
      new Scenario(undefined, { acks: 'default', replicas: 2, hasWitness })
        .replicaCount(5, 2)
        .waited(9, A, [1, 1])
        .grant(10, '1.1#1', A)
    expect([scenario(true).failedChecks, scenario(false).failedChecks]).toEqual([['confirmed'], []])
  })
})

test('Sentinels and the cluster each have a mutant without confirmed renewals, and one of their witness', () => {
  const witnessed = TOPOLOGIES.filter((topology) => TOPOLOGY_PLANS[topology].hasWitness)
  const editsOf = (topology: string) =>
    MUTANTS.filter((mutant) => mutant.topology === topology).map(({ edit }) => edit?.file)
  expect(witnessed).toEqual(['sentinel', 'cluster'])
  for (const topology of witnessed)
    expect(editsOf(topology)).toEqual([undefined, expect.stringContaining('witnesses/')])
})
