/** Tests the report of the safety run on synthetic histories. */
import { serialize } from 'node:v8'
import { expect, test } from 'vitest'
import { summariseHistory } from '../../../safety/report/history-summary.ts'
import { renderReport, type DeploymentResult } from '../../../safety/report/report-page.ts'
import type { Verdict } from '../../faults/limits/fixture.ts'
import { renderKnownLimits } from '../../faults/limits/report-section.ts'
import { KNOWN_LIMITS } from '../../faults/limits/known-limits.ts'
import { A, B, Scenario, LOCK } from './scenario.ts'

/** Ten of three shared permits are out for 15 ms, and a shared latch opens 5 ms before its second count-down. */
function sharedOverlaps(): Scenario {
  const scenario = new Scenario().fault(1, 5)
  const use = { is: 'used', semaphore: 's', permits: 2, invokedAt: 8, from: 10, to: 25 } as const
  for (let worker = 1; worker <= 5; worker++) scenario.process(26, `${worker}.1`, use)
  return scenario
    .process(30, '1.1', { is: 'counted', latch: 'l' })
    .process(41, '2.1', { is: 'opened', latch: 'l', from: 28, at: 40 })
    .process(45, '1.1', { is: 'counted', latch: 'l' })
}

const result: DeploymentResult = {
  ...{ topology: 'single', description: 'one server', server: 'Redis 7', findings: [] },
  ...summariseHistory(new Scenario().grant(10, '1.1#1', A).release(20, '1.1#1').history),
}
const inputs = { command: 'npm run test:safety', version: '1.2.3', date: '2026-01-31', knownLimits: '' }

test('the summary of a history does not grow with the number of holds', () => {
  const sizeWith = (holds: number): number => {
    const scenario = sharedOverlaps()
    for (let i = 1; i <= holds; i++) scenario.grant(i * 100, `1.1#${i}`, A).release(i * 100 + 10, `1.1#${i}`)
    return serialize(summariseHistory(scenario.history)).length
  }
  expect(sizeWith(50)).toBe(sizeWith(1))
})

test('the safety report names the version that it covers', () => {
  expect(renderReport([result], inputs)).toContain('for Holdfast 1.2.3 on 2026-01-31')
})

test('the safety report adds up the holds of each topology, and of all databases', () => {
  const topologies = ['single', 'replicas', 'replicas', 'postgres', 'mysql'] as const
  const page = renderReport(
    topologies.map((topology) => ({ ...result, topology })),
    inputs,
  )
  expect(page.match(/\*\*\w+\*\* \(\d+ holds\)/g)).toEqual([
    '**single** (1 holds)',
    '**replicas** (2 holds)',
    '**databases** (2 holds)',
  ])
})

test('the safety report counts overlapping holds in its headline, and lists the causes of the explained ones', () => {
  const history = sharedOverlaps()
    .fault(100, 120, null, 'locks released by force')
    .grant(105, '1.1#1', A)
    .coordinator(110, { is: 'forced', why: 'forced', from: 109, lock: LOCK, fields: [A] })
    .fault(130, 140, null, 'SCRIPT FLUSH')
    .grant(150, '2.1#1', B)
    .release(250, '1.1#1', 'stolen').history
  const page = renderReport([{ ...result, ...summariseHistory(history) }], inputs)
  expect(page).toContain('**Overlaps: 2 unexplained (20.0 ms in all), 1 explained (100 ms in all).**')
  expect(page).toMatch(/^- \*\*forced\*\*: .*\(single: 1 overlap, 100 ms\)$/m)
})

test('the safety report shows forced releases, flushes, evictions and restarts separately', () => {
  const scenario = new Scenario()
  for (const [i, why] of (['forced', 'flushed', 'evicted'] as const).entries()) {
    const at = 1_000 * (i + 1)
    scenario
      .grant(at, `1.1#${i}`, `${A}${i}`)
      .coordinator(at + 10, { is: 'forced', why, from: at + 9, lock: LOCK, fields: [`${A}${i}`] })
      .grant(at + 20, `2.1#${i}`, `${B}${i}`)
      .release(at + 20 + 100 * (i + 1), `1.1#${i}`, 'stolen')
      .release(at + 500, `2.1#${i}`)
  }
  scenario.coordinator(5_000, { is: 'forced', why: 'restarted', from: 4_999, lock: LOCK, fields: [] })
  const page = renderReport([{ ...result, ...summariseHistory(scenario.history) }], inputs)
  expect([...page.matchAll(/^- \*\*(\w+)\*\*: .*\((.*)\)$/gm)].map((match) => match.slice(1))).toEqual([
    ['forced', 'single: 1 overlap, 100 ms'],
    ['flushed', 'single: 1 overlap, 200 ms'],
    ['evicted', 'single: 1 overlap, 300 ms'],
    ['restarted', 'No overlap'],
  ])
})

test('the safety report names the deployments that did not finish', () => {
  const unfinished = [{ topology: 'sentinel', acks: 'default', reason: 'crashed (no primary)' }] as const
  const page = renderReport([result], { ...inputs, unfinished })
  expect(page).toContain('- sentinel, by default: crashed (no primary)')
  expect(page).not.toMatch(/every deployment/i)
  expect(renderReport([], { ...inputs, unfinished })).not.toContain('passed')
})

test('the safety report names the checks that do not apply to a deployment', () => {
  const history = new Scenario([{ kind: 'red', name: LOCK }]).history
  expect(renderReport([{ ...result, topology: 'masters', ...summariseHistory(history) }], inputs)).toContain(
    'Checks that do not apply: `server`, `confirmed`, `restart`, `eviction`, `idle`, `token`, `fence`, `order`, `starvation`, `takeover`, `ghost`, `count`',
  )
})

test('the safety report names each failed check and its deployment', () => {
  const findings = [{ check: 'overlap', at: 1, lock: LOCK, calls: [], message: 'two holders' }] as const
  expect(renderReport([result], inputs)).toContain('passed on every deployment')
  const page = renderReport([{ ...result, findings }], inputs)
  expect(page).toMatch(/^- no two owners .* \(single: 1 time\)$/m)
  expect(page).not.toContain('passed on every deployment')
})

test('the safety report names only the known limits and remedies that gave an unexpected result', () => {
  const pageWith = (withoutRemedy: Verdict, withRemedy: Verdict): string =>
    renderKnownLimits(
      KNOWN_LIMITS.slice(0, 1).map((limit) => ({ limit, withoutRemedy, withRemedies: [withRemedy] })),
    )
  expect(pageWith('two holders', 'refused')).toMatch(/All results were as documented\.$/)
  expect(pageWith('one holder', 'refused')).toMatch(/\n\n- A primary dies .*, without a remedy: one holder$/)
  expect(pageWith('two holders', 'two holders')).toMatch(
    /\n\n- A primary dies .*, with `replication` .*: two holders$/,
  )
})
