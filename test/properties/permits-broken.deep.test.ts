import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { deploymentHistories, permitHistories } from './permits-history.ts'
import { PermitHarness } from './permits-harness.ts'

/** Bugs to inject, each with a description. */
const MUTANTS: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
  ...mutantsOf('acquire', [
    ['grants permits that are not available', `available < requested and`, `available < 0 and`],
    ['grants several permits when only one is available', `available < requested and`, `available < 1 and`],
    ['ignores the tombstone', `redis.call('exists', KEYS[3]) == 1`, `false`],
    ['does not recognise a duplicate request', `if #held == requested then`, `if false then`],
    ['shortens the lease on a duplicate request', `tonumber(score or 0)`, `0`],
    [
      'initialises the counter without subtracting acquired permits',
      `setAvailable(counter, available, option - heldCount)`,
      `setAvailable(counter, available, option)`,
    ],
    ['changes a total that another program has set', `tonumber(permits or '') == total`, `permits`],
    ['reclaims one expired permit too few', `math.max(requested,`, `math.max(requested - 1,`],
    ['does not publish reclaimed permits', `if toPublish and toPublish > 0 then`, `if false then`],
    ['publishes a count that is not positive', `if toPublish and toPublish > 0 then`, `if toPublish then`],
    [
      'checks expiry against the later of the two clocks',
      `local earlierNowMs, laterNowMs`,
      `local laterNowMs, earlierNowMs`,
    ],
    ['takes the fast path without a free permit', `available > 0 and redis.call`, `redis.call`],
    ['takes the fast path despite a tombstone', `'exists', KEYS[3], KEYS[4]`, `'exists', KEYS[4]`],
    ['takes the fast path for a duplicate request', `redis.call('zscore', leases, id) or`, ``],
    ['takes the fast path despite an expired permit', `'-inf', nowMs) > 0`, `'-inf', nowMs) < 0`],
    ['returns the wrong time to wait', `math.max(score - atMs, 0)`, `score`],
  ]),
  ...mutantsOf('release', [
    [
      'returns permits that were not held',
      `returnPermits(counter, available, removed)`,
      `returnPermits(counter, available, #ids)`,
    ],
    [
      'lets the counter leave the safe integer range',
      `math.min(permits, MAX_SAFE_INTEGER - available)`,
      `permits`,
    ],
    ['leaves no tombstone', `if ARGV[3] ~= '0' then`, `if false then`],
    ['publishes no notification', `local published = removed == 0 or`, `local published = true or`],
    [
      'creates a missing counter',
      `if removed > 0 and available then`,
      `if removed > 0 then available = available or 0`,
    ],
  ]),
  ...mutantsOf('release-by-ids', [
    ['releases some permits when all are required', `and ARGV[4] == '1'`, `and ARGV[4] == '2'`],
    ['releases an expired permit', `if score and tonumber(score) > earlierNowMs then`, `if score then`],
  ]),
  ...mutantsOf('renew', [
    ['shortens a lease', ` and tonumber(score) < expiresAtMs then`, ` then`],
    ['renews an expired permit', `or tonumber(score) <= earlierNowMs then`, `then`],
    [
      "renews only some of an owner's permits",
      `if results[i] == 1 and #zaddArgs > 0 then`,
      `if #zaddArgs > 0 then`,
    ],
  ]),
  ...mutantsOf('count', [
    ['counts expired permits as acquired', `'(' .. string.format('%.0f', earlierNowMs)`, `'-inf'`],
  ]),
  ...mutantsOf('set', [
    ['ignores acquired permits', `ARGV[3] - heldCount`, `ARGV[3] + 0`],
    ['is applied twice', `if redis.call('exists', request) == 1 then`, `if false then`],
    [
      'writes no idempotency record when nothing changes',
      `redis.call('set', request, 'set', 'px', ARGV[4])`,
      ``,
    ],
    [
      'applies the difference instead of the new count',
      `redis.call('decrby', counter, formatInteger(available))`,
      `newAvailable = newAvailable - available`,
    ],
  ]),
  ...mutantsOf('try-set', [
    ['gives a duplicate request a different reply', `if record then`, `if false then`],
    [
      'writes no idempotency record for a refusal',
      `redis.call('set', request, available and 'exists' or 'set', 'px', ARGV[4])`,
      ``,
    ],
  ]),
  ...mutantsOf('add', [
    ['is applied twice', `if record then`, `if false then`],
    [
      'lets the counter leave the safe integer range',
      `sum < -MAX_SAFE_INTEGER or sum + heldCount > MAX_SAFE_INTEGER`,
      `false`,
    ],
    [
      'ignores acquired permits in the overflow check',
      `sum + heldCount > MAX_SAFE_INTEGER`,
      `sum > MAX_SAFE_INTEGER`,
    ],
    [
      'writes no idempotency record for a refusal',
      `redis.call('set', request, 'overflow', 'px', ARGV[5])`,
      ``,
    ],
  ]),
  ...mutantsOf('update', [
    ['treats an expired permit as held', `or tonumber(score) <= earlierNowMs`, ``],
    ['is applied twice', `if redis.call('exists', request) == 1 then`, `if false then`],
  ]),
  ...mutantsOf('count', [
    [
      'accepts a non-canonical number as the counter',
      `value and parseInteger(value)`,
      `value and (tonumber(value) or nil)`,
    ],
  ]),
  ...mutantsOf('ttl', [['treats an expired permit as held', `score <= earlierNowMs`, `score == 0`]]),
]

/** Bugs in how the total follows the `permits` option. */
const OPTION_MUTANTS = [
  ...mutantsOf('acquire', [
    [
      'takes the fast path despite a changed option',
      `(option < 0 or record == ARGV[5] or record == MARK)`,
      `true`,
    ],
    ['replaces the mark by an equal option', `and record ~= MARK`, ``],
    ['ignores the cap', `cappedUntilMs <= serverMs and`, ``],
    ['never renews the cap', `<= CAP_MS / 2`, `< 0`],
    ['renews the cap for a higher option', `followed == option and`, ``],
    ['publishes a lower total', `available > before`, `available ~= before`],
  ]),
  ...mutantsOf('set', [
    ['leaves no mark', `follows and formatInteger(total) or MARK`, `formatInteger(total)`],
    ['wakes nobody when the total follows again', `and not follows`, ``],
  ]),
  ...mutantsOf('add', [['keeps the record', `writeRecord(counter, KEYS[4], MARK)`, ``]]),
]

describe('the Lua scripts of the permit semaphore', () => {
  const harnessTest = testWithHarness(() => PermitHarness.open())

  harnessTest.for(MUTANTS)(
    'differ from the model when this bug is injected into them: %s',
    ([, mutation], { harness }) =>
      expectDisagreement(permitHistories, (history) => harness.send(history, mutation), {
        numRuns: 1_000,
        seed: 42,
      }),
  )

  harnessTest.for(OPTION_MUTANTS)(
    'differ from the model in a deployment when this bug is injected into them: %s',
    ([, mutation], { harness }) =>
      expectDisagreement(deploymentHistories, (history) => harness.send(history, mutation), {
        numRuns: 1_000,
        seed: 42,
      }),
  )
})

function mutantsOf(
  script: string,
  mutants: readonly (readonly [string, string, string])[],
): [string, ScriptMutation][] {
  return mutants.map(([what, from, to]) => [`${script} ${what}`, { script: `permits/${script}`, from, to }])
}
