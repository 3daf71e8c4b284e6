/** Tests the checker on local hand-overs, in which callers of one process pass on a lock under the same owner. */
import { describe, expect, test } from 'vitest'
import { A, Scenario, LOCK } from './scenario.ts'

const newScenario = (): Scenario => new Scenario()

describe('checking a lock that is handed over within a process', () => {
  test('accepts consecutive holds under one owner', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .release(20, '1.1#1')
      .grant(21, '1.1#2', A, 998)
      .seen(25, A)
      .release(30, '1.1#2')
    expect(scenario.failedChecksAtEnd).toEqual([])
  })

  test('reports overlapping holds although they share one owner', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(12, '1.1#1', { is: 'entered', from: 11, found: null })
      .grant(20, '1.1#2', A, 998)
      .call(22, '1.1#2', { is: 'entered', from: 21, found: '1.1#1' })
      .release(30, '1.1#1')
      .release(40, '1.1#2')
    expect(scenario.failedChecks).toEqual(['overlap', 'canary'])
  })

  test('reports a stolen lease as a violation when only a local hand-over happened during a failover', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .release(159, '1.1#1')
      .coordinator(200, { is: 'rolled-back', from: 150, why: 'split' })
      .grant(160, '1.1#2', A, 998)
      .call(300, '1.1#2', { is: 'lost', reason: 'stolen' })
      .release(310, '1.1#2', 'stolen')
    expect(scenario.failedChecks).toEqual(['theft'])
  })

  test('tolerates a short delay in freeing the lock when the next caller aborts during the hand-over', () => {
    const scenario = (endedAt: number): Scenario =>
      newScenario()
        .grant(10, '1.1#1', A)
        .call(15, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null })
        .call(endedAt, '1.1#2', { is: 'refused', why: 'AbortError' })
        .release(20, '1.1#1')
        .seen(24, A)
    expect(scenario(20.5).failedChecks).toEqual([])
    expect(scenario(16).failedChecks).toEqual(['ghost'])
    expect(scenario(20.5).seen(3_000, A).failedChecks).toEqual(['ghost'])
  })
})
