import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import { SEED_HALVES } from './seed-halves.js'
import { testWithHarness } from './harness-fixture.js'
import { permitHistories } from './permits-history.js'
import { PermitModel, PermitHarness } from './permits-harness.js'

/** What is broken, and how. */
const MUTANTS: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
  ...mutantsOf('acquire', [
    ['takes what is not there', `available < requested and`, `available < 0 and`],
    ['takes some of several', `available < requested and`, `available < 1 and`],
    ['ignores the tombstone', `redis.call('exists', KEYS[3]) == 1`, `false`],
    ['does not find its own permits', `if #held == requested then`, `if false then`],
    ['a repeated one brings the expiry forward', `tonumber(score or 0)`, `0`],
    ['begins the number without those that are out', `- redis.call('zcard', leases)`, `+ 0`],
    ['takes back one permit too few', `math.max(requested,`, `math.max(requested - 1,`],
    ['does not tell what it takes back', `if toPublish and toPublish > 0 then`, `if false then`],
    ['tells what is below zero', `if toPublish and toPublish > 0 then`, `if toPublish then`],
    ['judges by the clock that is ahead', `local earlierNowMs, laterNowMs`, `local laterNowMs, earlierNowMs`],
    ['tells the wrong wait', `math.max(score - atMs, 0)`, `score`],
  ]),
  ...mutantsOf('release', [
    [
      'counts what it did not find',
      `returnPermits(counter, available, removed)`,
      `returnPermits(counter, available, #ids)`,
    ],
    ['counts beyond what is exact', `math.min(permits, MAX_SAFE_INTEGER - available)`, `permits`],
    ['leaves no tombstone', `if ARGV[3] ~= '0' then`, `if false then`],
    ['tells nothing', `local published = removed == 0 or`, `local published = true or`],
    [
      'begins a number',
      `if removed > 0 and available then`,
      `if removed > 0 then available = available or 0`,
    ],
  ]),
  ...mutantsOf('release-by-ids', [
    ['gives some where all are asked for', `and ARGV[4] == '1'`, `and ARGV[4] == '2'`],
    ['gives what has expired', `if score and tonumber(score) > earlierNowMs then`, `if score then`],
  ]),
  ...mutantsOf('renew', [
    ['brings an expiry forward', `elseif tonumber(score) < expiresAtMs then`, `else`],
    ['renews what has expired', `or tonumber(score) <= earlierNowMs then`, `then`],
    ['renews a part', `if results[i] == 1 and #zaddArgs > 0 then`, `if #zaddArgs > 0 then`],
  ]),
  ...mutantsOf('count', [
    ['counts the expired as taken', `'(' .. string.format('%.0f', earlierNowMs)`, `'-inf'`],
  ]),
  ...mutantsOf('set', [
    ['forgets those that are out', `- redis.call('zcard', KEYS[2])`, `+ 0`],
    ['is applied twice', `if redis.call('exists', request) == 1 then`, `if false then`],
    ['leaves no note where nothing changes', `redis.call('set', request, 'set', 'px', ARGV[4])`, ``],
    [
      'counts the difference',
      `redis.call('decrby', counter, available)`,
      `newAvailable = newAvailable - available`,
    ],
  ]),
  ...mutantsOf('try-set', [
    ['answers a copy differently', `if record then`, `if false then`],
    [
      'leaves no note of a refusal',
      `redis.call('set', request, available and 'exists' or 'set', 'px', ARGV[4])`,
      ``,
    ],
  ]),
  ...mutantsOf('add', [
    ['is applied twice', `if record then`, `if false then`],
    ['counts beyond what is exact', `sum < -MAX_SAFE_INTEGER or sum + heldCount > MAX_SAFE_INTEGER`, `false`],
    [
      'forgets that those that are out come back',
      `sum + heldCount > MAX_SAFE_INTEGER`,
      `sum > MAX_SAFE_INTEGER`,
    ],
    ['leaves no note of a refusal', `redis.call('set', request, 'overflow', 'px', ARGV[5])`, ``],
  ]),
  ...mutantsOf('update', [
    ['finds what has expired', `or tonumber(score) <= earlierNowMs`, ``],
    ['is applied twice', `if redis.call('exists', request) == 1 then`, `if false then`],
  ]),
  ...mutantsOf('count', [
    ['takes any digits for a number', `value and parseInteger(value)`, `value and (tonumber(value) or nil)`],
  ]),
  ...mutantsOf('ttl', [['finds what has expired', `score <= earlierNowMs`, `score == 0`]]),
]

describe('the scripts of permits', () => {
  const harnessTest = testWithHarness(() => PermitHarness.open())

  harnessTest.for(SEED_HALVES)(
    'do what the model says: replies, keys, times and messages, after every step: %s',
    ([, seed], { harness }) =>
      expectAgreement(permitHistories, (history) => harness.send(history), { numRuns: 250, ...seed }),
  )

  harnessTest.for(MUTANTS)('are found out when broken: %s', ([, mutation], { harness }) =>
    expectDisagreement(permitHistories, (history) => harness.send(history, mutation), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
})

test('many steps of time cross an expiry', () => {
  let steps = 0
  let crossings = 0
  for (const history of fc.sample(permitHistories, { numRuns: 500, seed: 1 })) {
    const model = new PermitModel()
    for (const act of history) {
      const before = model.expired
      model.act(act)
      if (act.op !== 'time' || (model.state.permits?.size ?? 0) === before) continue
      steps += 1
      if (model.expired > before) crossings += 1
    }
  }
  expect(steps).toBeGreaterThan(300)
  expect(crossings / steps).toBeGreaterThan(0.25)
})

test('all the permits there are: what is available and what is out make the total, whatever happens to each', () => {
  const property = fc.property(permitHistories, (history) => {
    const model = new PermitModel()
    const total = () => {
      const { value, permits } = model.state
      return value?.kind === 'count' ? value.count + (permits?.size ?? 0) : undefined
    }
    for (const act of history) {
      const before = total()
      model.act(act)
      // What another program has set too high is not counted exactly.
      const exact = before !== undefined && before <= Number.MAX_SAFE_INTEGER
      if (exact && !/set|add|other/.test(act.op)) expect(total(), JSON.stringify(act)).toBe(before)
    }
  })
  fc.assert(property, { numRuns: 1_000 })
})

function mutantsOf(
  script: string,
  mutants: readonly (readonly [string, string, string])[],
): [string, ScriptMutation][] {
  return mutants.map(([what, from, to]) => [`${script} ${what}`, { script: `permits/${script}`, from, to }])
}
