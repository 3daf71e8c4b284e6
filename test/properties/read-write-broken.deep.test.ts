import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { READ_WRITE as view, readWriteHistories } from './read-write-history.ts'
import { RedisHarness } from './redis-harness.ts'

/** A bug to inject: its description, the script, and the text to replace. */
type Mutant = readonly [what: string, script: string, from: string, to: string]

const MUTANTS: readonly Mutant[] = [
  ['acquire ignores the tombstone', 'read/acquire', `redis.call('exists', KEYS[2]) == 1`, `false`],
  [
    'read acquire takes the fast path despite a tombstone',
    'read/acquire',
    `lock, KEYS[2], KEYS[3]`,
    `lock, KEYS[3]`,
  ],
  ['a further reader ignores its tombstone', 'read/acquire', `mode and found == 1`, `mode`],
  [
    'read release takes the fast path beside other readers',
    'read/release',
    `redis.call('hlen', lock) == 2`,
    `true`,
  ],
  ['read acquire succeeds while another owner writes', 'read/acquire', `mode ~= 'read' and`, `false and`],
  [
    "read acquire fails inside the caller's own write",
    'read/acquire',
    `redis.call('hexists', lock, ARGV[2] .. ':write') == 0`,
    `true`,
  ],
  [
    'read acquire treats an expired hold as live',
    'read/acquire',
    `redis.call('exists', lock, holdKey(lock, owner, '1')) == 2`,
    `true`,
  ],
  [
    "read acquire overwrites the lock's TTL with its own lease",
    'read/acquire',
    `if ttlMs <= leaseMs then`,
    `if true then`,
  ],
  ['read acquire shortens an existing hold', 'read/acquire', `remainingMs < leaseMs`, `true`],
  [
    'a nested read acquire does not extend the first hold',
    'read/acquire',
    `count > 1 and {1, count} or {1}`,
    `{count}`,
  ],
  [
    'a nested read release does not delete its hold key',
    'read/leave',
    `for i = tonumber(held), count + 1, -1 do`,
    `for i = 1, 0 do`,
  ],
  [
    'read release ignores the other readers',
    'read/release',
    `== 'read' and updateExpiry(lock, leaverMs)`,
    `== 'read' and redis.call('del', lock) == 1`,
  ],
  [
    'read release keeps the lock while only expired readers remain',
    'read/release',
    `fields[1] == 'read' and updateExpiry(lock, leaverMs)`,
    `redis.call('hlen', lock) == 1 and redis.call('del', lock) == 1`,
  ],
  [
    "read release shortens the writer's lease",
    'read/release',
    `endsSoon = fields[1] == 'read' and`,
    `endsSoon =`,
  ],
  [
    'every read release publishes a notification',
    'read/release',
    `shouldNotify = endsSoon or`,
    `shouldNotify = true or`,
  ],
  [
    'read release does not notify when the lock is about to expire',
    'read/release',
    `shouldNotify = endsSoon or`,
    `shouldNotify =`,
  ],
  ['read renew does not check the hold key', 'read/renew', `return remainingMs ~= -2`, `return true`],
  ['read renew shortens the TTL', 'read/renew', `remainingMs < ttlMs and`, ``],
  [
    'inspect counts expired readers',
    'read/inspect',
    `redis.call('exists', holdKey(lock, field, 1)) == 1 and fields[i + 1] or '0'`,
    `fields[i + 1]`,
  ],
  [
    'a forced read release removes a writer',
    'read/force',
    `redis.call('hget', lock, 'mode') ~= 'read'`,
    `false`,
  ],
  [
    'write/acquire ignores the tombstone',
    'write/acquire',
    `redis.call('exists', lock, KEYS[2], KEYS[3], KEYS[4])`,
    `redis.call('exists', lock, KEYS[3], KEYS[4])`,
  ],
  ['write/acquire shortens the TTL', 'write/acquire', `redis.call('pttl', lock) <= leaseMs`, `true`],
  [
    'write/release also ends the nested reads',
    'write/release',
    `if redis.call('hlen', lock) == 1 then`,
    `if true then`,
  ],
  [
    'write/release does not switch to read mode on a downgrade',
    'write/release',
    `redis.call('hset', lock, 'mode', 'read')`,
    `redis.call('exists', lock)`,
  ],
  ['write/release wakes only one waiter', 'write/release', `redis.pcall(publish, channel, '1')`, `nil`],
  [
    'write/release publishes nothing on a downgrade',
    'write/release',
    `status = released == 1 and not notifyAll`,
    `status = redis.call('exists', lock) == 0 and released == 1 and not notifyAll`,
  ],
  [
    'write/force removes any writer, not only the observed one',
    'write/force',
    `if removed == 0 then`,
    `if false then`,
  ],
]

describe('the model comparison detects a bug injected into a read/write lock script', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test.for(MUTANTS)('%s', ([, script, from, to], { harness }) => {
    const mutation: ScriptMutation = { script, from, to }
    return expectDisagreement(readWriteHistories, (history) => harness.send(history, { mutation, view }), {
      numRuns: 1_000,
      seed: 42,
    })
  })
})
