/**
 * For each object, crosses two options, a way to obtain it, an arrival, an action and an ending, so that every pair of
 * them occurs. `features.ts` has the first three tables, and `trial.ts` the rules.
 */
import assert from 'node:assert/strict'
import { expect, it } from 'vitest'
import { suspendRealTimeLimits } from '../../support/real-time-limits.ts'
import { OBJECTS, OPTIONS, type Option } from './features.ts'
import { setUp, type Trial } from './trial.ts'

/** A step is left out for an object that lacks what it `needs`. */
type Step = readonly [name: string, run: (trial: Trial) => Promise<unknown>, needs?: string]

const ARRIVALS: readonly Step[] = [
  ['finds it free', (trial) => trial.obtain()],
  ['waits for another process', (trial) => trial.obtain(trial.setup.rival), 'wait'],
  ['waits for a hand-off', (trial) => trial.obtain(trial.setup.own), 'wait'],
]

const ACTIONS: readonly Step[] = [
  ['does nothing', (trial) => trial.work(0)],
  ['works briefly', (trial) => trial.work(1_500)],
  ['works past its TTL', (trial) => trial.work(6_500)],
  ['extends a little', (trial) => trial.extend(500).then(() => trial.work(3_000)), 'lease'],
  ['extends a lot', (trial) => trial.extend(9_000).then(() => trial.work(6_500)), 'lease'],
  ['re-enters', reenter, 'within'],
  ['blocks the event loop', block],
]

const ENDINGS: readonly Step[] = [
  ['returns', (trial) => trial.end()],
  ['throws', (trial) => trial.end({ fails: true })],
  ['is robbed', (trial) => trial.steal().then(() => trial.end()), 'lease'],
  ['closes', (trial) => trial.close({})],
  ['closes with finish', (trial) => trial.close({ finish: true })],
]

it.for(Object.entries(OBJECTS))('%s keeps its promises in every pair of features', async ([, subject]) => {
  suspendRealTimeLimits()
  const has = (feature = '') => !subject.lacks.includes(feature)
  const options = OPTIONS.filter((option) => needsOf(option).every(has))
  const ways = Object.entries(subject.ways)
  const stages = [ARRIVALS, ACTIONS, ENDINGS].map((steps) => steps.filter(([, , needs]) => has(needs)))
  const firstFailureByRule = new Map<string, string>()
  for (const pick of allPairs([options, options, ways, ...stages])) {
    const pair = [pick(options), pick(options)]
    const rows = options.filter((option) => pair.includes(option))
    const [wayName, way] = pick(ways)
    const steps = stages.map(pick)
    const trial = await setUp(subject, way, rows)
    try {
      for (const [, run] of steps) await run(trial)
      await trial.assertNothingLeft()
    } catch (error) {
      await trial.abandon()
      const given = JSON.stringify(rows.map(({ call, instance }) => ({ ...call, instance })))
      const story = `${wayName} with ${given} ${steps.map(([name]) => name).join(', ')}`
      if (!firstFailureByRule.has(String(error))) firstFailureByRule.set(String(error), story)
    }
  }
  expect(Object.fromEntries(firstFailureByRule)).toEqual({})
})

async function reenter(trial: Trial): Promise<void> {
  const { subject, own } = trial.setup
  await subject.reenter?.(own).using({ within: trial.lease, leaseTime: 500 }, () => trial.work(1_000))
  await trial.work(500)
}

async function block(trial: Trial): Promise<void> {
  const { clock, effect } = trial.setup
  clock.block(effect.ttl - 500)
  await trial.work(0)
}

function needsOf({ call, instance, effect }: Option): string[] {
  return [...Object.keys({ ...call, ...instance }), ...(effect?.renewed === false ? ['fixed lease'] : [])]
}

/**
 * Yields one function per case, which picks a row of each table in turn. The picks lie on a line modulo a prime, and
 * some line passes through any two points, so any two rows of different tables meet.
 */
function* allPairs(tables: readonly (readonly unknown[])[]): Generator<<T>(table: readonly T[]) => T> {
  const size = Math.max(tables.length, ...tables.map(({ length }) => length))
  const prime =
    [7, 11, 13, 17, 19, 23, 29, 31].find((candidate) => candidate >= size) ?? assert.fail('too many rows')
  for (let start = 0; start < prime; start++)
    for (let slope = 0; slope < prime; slope++) {
      let column = 0
      yield (table) => table[((start + slope * column++) % prime) % table.length] ?? assert.fail('no rows')
    }
}
