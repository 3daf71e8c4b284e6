/** The warning for an `at` that is in the wrong unit, or never changes. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { ManualClock } from '../../../src/index.js'
import { inMemory } from '../otel/metrics-collector.js'

const NOW_MS = Date.UTC(2030, 0, 31)
const DAY_MS = 86_400_000

async function setUp(clock = new ManualClock(NOW_MS)) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  return { holdfast: await inMemory({ clock }), warnings: warn.mock.calls }
}

test('a tick in seconds runs with a warning', async () => {
  const { holdfast, warnings } = await setUp()
  expect(await holdfast.once('report', { at: NOW_MS / 1_000 }, () => 1)).toMatchObject({ ran: true })
  expect(warnings).toMatchObject([
    [expect.stringContaining("'report' is 1970-01-22T"), { code: 'HOLDFAST_OLD_TICK' }],
  ])
})

test('a tick in seconds warns when it is skipped after a real one', async () => {
  const { holdfast, warnings } = await setUp()
  await holdfast.once('report', { at: NOW_MS }, () => 1)
  expect(await holdfast.once('report', { at: NOW_MS / 1_000 }, () => 1)).toMatchObject({ ran: false })
  expect(warnings).toHaveLength(1)
})

test('warns once each for up to ten jobs', async () => {
  const { holdfast, warnings } = await setUp()
  for (let at = 0; at < 40; at++) await holdfast.once(`job ${at >> 1}`, { at }, () => 1)
  expect(warnings.map(([message]) => /job (\d+)/.exec(String(message))?.[1]).join('')).toBe('0123456789')
})

test.for([
  ['a tick that is years late', { at: Date.UTC(2000, 0) }, NOW_MS],
  ['a window that began in 1970', { every: 2 * NOW_MS }, NOW_MS],
  ['a manual clock that is itself in 1970', { at: 1 }, undefined],
] as const)('does not warn of %s', async ([, options, wallMs]) => {
  const { holdfast, warnings } = await setUp(new ManualClock(wallMs))
  expect(await holdfast.once('report', options, () => 1)).toMatchObject({ ran: true })
  expect(warnings).toEqual([])
})

test.for([
  ['warns of the same tick on the next night', 24, () => ({ at: NOW_MS }), 1],
  ['warns of the same tick every hour for a day', 1, () => ({ at: NOW_MS }), 1],
  ['does not warn of the same tick with attempts', 24, () => ({ at: NOW_MS, attempts: 2 }), 0],
  ['does not warn of a window that is longer than a day', 24, () => ({ every: 7 * DAY_MS }), 0],
  [
    'does not warn of the start of each day, every hour',
    1,
    (nowMs: number) => ({ at: nowMs - (nowMs % DAY_MS) }),
    0,
  ],
] as const)('%s', async ([, hours, optionsAt, count]) => {
  const clock = new ManualClock(NOW_MS)
  const { holdfast, warnings } = await setUp(clock)
  for (let hour = 0; hour <= 24; hour += hours) {
    await holdfast.once('report', optionsAt(clock.wall()), () => 1)
    await clock.advance(hours * 3_600_000)
  }
  const warning: unknown = [
    expect.stringContaining("'report' is still 2030-01-31T"),
    { code: 'HOLDFAST_OLD_TICK' },
  ]
  expect(warnings).toMatchObject(Array.from({ length: count }, () => warning))
})
