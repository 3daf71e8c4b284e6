/** The error for an `at` in the wrong unit, and the warning for one that never changes. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { ManualClock } from '../../../src/index.ts'
import { inMemory } from '../otel/metrics-collector.ts'

const NOW_MS = Date.UTC(2030, 0, 31)
const DAY_MS = 86_400_000

async function setUp(clock = new ManualClock(NOW_MS)) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  return { holdfast: await inMemory({ clock }), warnings: warn.mock.calls }
}

test.for([NOW_MS / 1_000, new Date(NOW_MS / 1_000), Date.UTC(2000, 0) - 1])(
  'refuses the tick %s, which is before the year 2000, and records nothing',
  async (at) => {
    const { holdfast } = await setUp()
    const run = holdfast.once('report', { at }, () => 1)
    await expect(run).rejects.toThrow(RangeError)
    await expect(run).rejects.toThrow(/2000 or later, but is 19.*multiply them by 1000/)
    expect(await holdfast.jobs()).toEqual([])
  },
)

test('warns once each for up to ten jobs', async () => {
  const clock = new ManualClock(NOW_MS)
  const { holdfast, warnings } = await setUp(clock)
  for (let day = 0; day < 3; day++) {
    for (let job = 0; job < 20; job++) await holdfast.once(`job ${job}`, { at: NOW_MS }, () => 1)
    await clock.advance(DAY_MS)
  }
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
