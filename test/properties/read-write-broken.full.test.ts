import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectDisagreement } from './compare-histories.js'
import { testWithHarness } from './harness-fixture.js'
import { READ_WRITE as view, readWriteHistories } from './read-write-history.js'
import { RedisHarness } from './redis-harness.js'

/** What is broken, in which script, and how: these words in place of those. */
type Mutant = readonly [what: string, script: string, from: string, to: string]

const MUTANTS: readonly Mutant[] = [
  ['acquire ignores the tombstone', 'read/acquire', `redis.call('exists', KEYS[2]) == 1`, `false`],
  ['acquire lets readers in beside a writer', 'read/acquire', `mode ~= 'read' and`, `false and`],
  [
    'acquire lets nobody in beside its writer',
    'read/acquire',
    `redis.call('hexists', lock, ARGV[2] .. ':write') == 0`,
    `true`,
  ],
  [
    'acquire believes in a hold that has run out',
    'read/acquire',
    `redis.call('exists', holdKey(lock, owner, 1)) == 0`,
    `false`,
  ],
  ['acquire sets the time of the hash to its own', 'read/acquire', `if ttlMs < leaseMs then`, `if true then`],
  ['acquire cuts a hold', 'read/acquire', `remainingMs < leaseMs`, `true`],
  ['a nested acquire leaves the first hold', 'read/acquire', `count > 1 and {1, count} or {1}`, `{count}`],
  ['leave leaves the hold key', 'read/leave', `for i = tonumber(held), count + 1, -1 do`, `for i = 1, 0 do`],
  [
    'release does not look at the other readers',
    'read/release',
    `== 'read' and updateExpiry(lock, leaverMs)`,
    `== 'read' and redis.call('del', lock) == 1`,
  ],
  [
    'release never frees the lock while a field is left',
    'read/release',
    `fields[1] == 'read' and updateExpiry(lock, leaverMs)`,
    `redis.call('hlen', lock) == 1 and redis.call('del', lock) == 1`,
  ],
  ["release cuts the writer's time", 'read/release', `fields[1] == 'read' and`, ``],
  ['release tells of every reader', 'read/release', `shouldNotify = endsSoon or`, `shouldNotify = true or`],
  ['release tells nobody', 'read/release', `shouldNotify = endsSoon or`, `shouldNotify =`],
  ['renew does not look for the hold key', 'read/renew', `return remainingMs ~= -2`, `return true`],
  ['renew shortens', 'read/renew', `remainingMs < ttlMs and`, ``],
  [
    'inspect counts who has run out',
    'read/inspect',
    `redis.call('exists', holdKey(lock, field, 1)) == 1 and fields[i + 1] or '0'`,
    `fields[i + 1]`,
  ],
  ['force takes the lock from a writer', 'read/force', `redis.call('hget', lock, 'mode') ~= 'read'`, `false`],
  [
    'write/acquire ignores the tombstone',
    'write/acquire',
    `redis.call('exists', lock, KEYS[2], KEYS[3])`,
    `redis.call('exists', lock, KEYS[3])`,
  ],
  ['write/acquire shortens', 'write/acquire', `redis.call('pttl', lock) < leaseMs`, `true`],
  [
    'write/release ends the reads inside',
    'write/release',
    `if redis.call('hlen', lock) == 1 then`,
    `if true then`,
  ],
  [
    'write/release leaves the mode',
    'write/release',
    `redis.call('hset', lock, 'mode', 'read')`,
    `redis.call('exists', lock)`,
  ],
  ['write/release wakes one', 'write/release', `redis.pcall(publish, channel, '1')`, `nil`],
  [
    'write/release tells nobody of a downgrade',
    'write/release',
    `if released == 1 and not notifyAll`,
    `if redis.call('exists', lock) == 0 and released == 1 and not notifyAll`,
  ],
  ['write/force takes the lock from whoever writes', 'write/force', `if removed == 0 then`, `if false then`],
]

describe('a script of the read/write lock that is broken on purpose is found', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test.for(MUTANTS)('%s', ([, script, from, to], { harness }) => {
    const mutation: ScriptMutation = { script, from, to }
    return expectDisagreement(readWriteHistories, (history) => harness.send(history, { mutation, view }), {
      numRuns: 1_000,
      seed: 42,
    })
  })
})
