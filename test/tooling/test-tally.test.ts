/** Tests how `Tally` totals a test run and formats its summary. */
import { describe, expect, test } from 'vitest'
import { RUN_SEPARATELY } from '../../tools/test/absences.mjs'
import { Tally } from '../../tools/test/tally.mjs'

const id = { project: 'holdfast', file: '/a.test.ts', name: 'waits' }
const failed = { ...id, message: 'Test timed out' }
const green = { passed: 3, skipped: [], failed: [], otherErrors: [] }
const record = { ...green, failed: [failed] }

test('the summary names and counts failed tests and steps', () => {
  const tally = new Tally()
  tally.add(record)
  tally.addStep('safety run', false)
  tally.addStep('examples', true)
  expect(tally.summary().join('\n')).toMatch(
    /FAILED: \/a\.test\.ts: waits\n {4}Test timed out\nFAILED: safety run\n\n4 passed, 2 failed$/,
  )
  expect(tally.isGreen).toBe(false)
})

test('an error outside any test always fails the run', () => {
  const tally = new Tally()
  tally.add({ ...green, otherErrors: ['a hook'] })
  expect(tally.summary().at(-1)).toBe('3 passed, 1 failed')
})

test('outside CI, the summary names a suite that could not run and the run still passes', () => {
  const tally = new Tally()
  tally.add({ ...green, skipped: [id] })
  tally.leaveOut('PostgreSQL', 'no apt-get', 40)
  expect(tally.summary().slice(-3)).toEqual([
    'left out: PostgreSQL: no apt-get',
    '',
    '3 passed, 0 failed, 41 skipped',
  ])
  expect(tally.isGreen).toBe(true)
})

describe('the overall test result in CI', () => {
  test('is a failure if a suite could not run', () => {
    const tally = new Tally({ strict: true })
    tally.leaveOut('PostgreSQL', 'no apt-get')
    expect(tally.summary()).toContain('FAILED: PostgreSQL could not run\n    no apt-get')
    expect(tally.isGreen).toBe(false)
  })

  test('is a pass if the only missing suites are those that run separately, and the summary names them', () => {
    const tally = new Tally({ strict: true })
    for (const [suite, command] of Object.entries(RUN_SEPARATELY)) tally.leaveOut(suite, command)
    expect(tally.summary()).toContain('left out: older versions of Redisson: npm run test:interop')
    expect(tally.isGreen).toBe(true)
  })

  test('is a failure if a skipped test is not on the allow list', () => {
    const tally = new Tally({ strict: true })
    const skipped = [
      { ...id, note: 'this release cannot subscribe after connecting' },
      id,
      { ...id, note: 'no server' },
    ]
    tally.add({ ...green, skipped })
    expect(tally.summary().at(-1)).toBe('3 passed, 2 failed, 1 skipped')
  })
})
