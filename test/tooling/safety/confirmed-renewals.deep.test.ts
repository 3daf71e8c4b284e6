/** Tests what the checker excuses if all replicas confirm each renewal, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import { checkCoverage } from '../../../safety/checks/checker.js'
import { MUTANTS } from '../../../safety/mutants.js'
import { deploymentsOf, replicationOf } from '../../../safety/runner/deployments.js'
import { TOPOLOGIES } from '../../../safety/topologies/topology.js'
import { A, B, LOCK, Scenario } from './scenario.js'

const newScenario = (confirmsRenewals: boolean): Scenario =>
  new Scenario(undefined, { acks: 2, replicas: 2, confirmsRenewals })

/** A's grant is confirmed, and would expire at 998. Its renewal at 160 is within the lost writes. */
const lostRenewal = (confirmsRenewals: boolean, why: 'renewals' | 'alone' | 'split' | 'other'): Scenario =>
  newScenario(confirmsRenewals)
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
  ])('excuses %s only without confirmed renewals', (_what, check, continued) => {
    expect(continued(lostRenewal(false, why)).failedChecks).toEqual([])
    expect(continued(lostRenewal(true, why)).failedChecks).toEqual([check])
  })
})

describe('with confirmed renewals,', () => {
  const afterFailover = (confirmsRenewals: boolean): Scenario =>
    newScenario(confirmsRenewals).coordinator(20, { is: 'rolled-back', from: 9, why: 'split' })

  test('a removed key still excuses a second holder', () => {
    const scenario = lostRenewal(true, 'split')
      .coordinator(300, { is: 'forced', from: 299, lock: LOCK, fields: [A] })
      .waited(309, B, [2, 2])
      .grant(310, '2.1#1', B)
      .release(400, '1.1#1', 'stolen')
    expect(scenario.overlaps).toEqual([{ from: 310, to: 400, why: 'removed' }])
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
    const causes = (confirmsRenewals: boolean) =>
      afterFailover(confirmsRenewals)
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

test('Sentinels and the cluster run with confirmed renewals and all their replicas, and each has a mutant without', () => {
  const deployments = deploymentsOf(TOPOLOGIES, ['renewals']).filter(({ acks }) => acks !== undefined)
  expect(deployments.map((deployment) => [deployment.topology, replicationOf(deployment)])).toEqual([
    ['sentinel', { acks: 2, renewals: true }],
    ['cluster', { acks: 1, renewals: true }],
  ])
  expect(MUTANTS.filter(({ edit }) => edit === undefined)).toMatchObject(
    deployments.map(({ topology }) => ({ topology })),
  )
})
