import fc from 'fast-check'
import { describe, expect } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectDisagreement } from './compare-histories.js'
import { lockHistories, mutexHistories, handOffHistories, type Action } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

/** What is broken, and how. */
type Mutant = readonly [what: string, mutation: ScriptMutation]

const LOCK_MUTANTS: readonly Mutant[] = [
  [
    'acquire ignores the tombstone',
    {
      script: 'lock/acquire',
      from: `redis.call('exists', lock, KEYS[2], KEYS[3])`,
      to: `redis.call('exists', lock, KEYS[3])`,
    },
  ],
  [
    'acquire counts from where it finds the count',
    {
      script: 'lock/acquire',
      from: `redis.call('hset', lock, owner, ARGV[2])`,
      to: `redis.call('hincrby', lock, owner, 1)`,
    },
  ],
  [
    'a repeated acquire lowers the count',
    { script: 'lock/acquire', from: `tonumber(held) < count`, to: `tonumber(held) ~= count` },
  ],
  [
    'a repeated acquire shortens the TTL',
    { script: 'lock/acquire', from: `redis.call('pttl', lock) < leaseMs`, to: `true` },
  ],
  ['a nested acquire creates the key', { script: 'lock/acquire', from: `ARGV[2] == '1' and`, to: '' }],
  [
    'acquire sets no TTL',
    {
      script: 'lock/acquire',
      from: `redis.call('hset', lock, owner, '1')\nredis.call('pexpire', lock, ARGV[3])`,
      to: `redis.call('hset', lock, owner, '1')`,
    },
  ],
  [
    'acquire enters beside the holder',
    { script: 'lock/acquire', from: `local held = redis.call('hget', lock, owner)`, to: `local held = '0'` },
  ],
  [
    'leave resets the TTL',
    {
      script: 'lock/leave',
      from: `redis.call('hset', lock, owner, ARGV[2])`,
      to: `redis.call('hset', lock, owner, ARGV[2]) redis.call('pexpire', lock, 30000)`,
    },
  ],
  [
    'a repeated leave lowers the count again',
    {
      script: 'lock/leave',
      from: `if tonumber(held) > tonumber(ARGV[2]) then`,
      to: `if redis.call('hincrby', lock, owner, -1) < 1 then`,
    },
  ],
  [
    'leave does not look for its owner',
    { script: 'lock/leave', from: `if not held then`, to: `held = held or '9' if false then` },
  ],
  [
    'release does not look for its owner',
    { script: 'lock/release', from: `redis.call('hdel', lock, owner)`, to: `redis.call('del', lock)` },
  ],
  [
    'release lowers the count only',
    {
      script: 'lock/release',
      from: `found = redis.call('hdel', lock, owner)`,
      to: `found = redis.call('hexists', lock, owner) if found == 1 and redis.call('hincrby', lock, owner, -1) == 0 then redis.call('del', lock) end`,
    },
  ],
  ['release tells nobody', { script: 'lock/release', from: `if released == 1 then`, to: `if false then` }],
  [
    'a repeated release tells once more that the lock stays shut',
    {
      script: 'lock/release',
      from: `return redis.call('hexists', lock, owner .. suffix), 0`,
      to: `found = redis.call('hexists', lock, owner .. suffix) return found, found`,
    },
  ],
  [
    'release shuts the lock of somebody else',
    { script: 'lock/release', from: `elseif found == 0 then`, to: `elseif false then` },
  ],
  [
    'a late copy of a release sets the rest again',
    {
      script: 'lock/release',
      from: `return redis.call('hexists', lock, owner .. suffix), 0`,
      to: `found = redis.call('hexists', lock, owner .. suffix) if found == 1 then redis.call('pexpire', lock, keepMs) end return found, 0`,
    },
  ],
  [
    'the rest of a minimum hold can be renewed',
    { script: 'lock/release', from: `local suffix = ':0'`, to: `local suffix = ''` },
  ],
  [
    'release leaves a tombstone only for an owner that was there',
    {
      script: 'lock/release',
      from: `writeTombstone(KEYS[2], ARGV[5])`,
      to: `if found == 1 then writeTombstone(KEYS[2], ARGV[5]) end`,
    },
  ],
  [
    'renew does not look for its owner',
    { script: 'lock/renew', from: `if held == 1 then`, to: `if true then` },
  ],
  ['renew shortens the TTL', { script: 'lock/renew', from: `redis.call('pttl', lock) < ttlMs`, to: `true` }],
  [
    'renew takes the lock again',
    {
      script: 'lock/renew',
      from: `results[i] = 0`,
      to: `redis.call('hset', lock, ARGV[i + 1], 1) redis.call('pexpire', lock, ARGV[1]) results[i] = 1`,
    },
  ],
  [
    'inspect takes any hash for a lock',
    { script: 'lock/inspect', from: `if not firstOwner(lock) then`, to: `if false then` },
  ],
  [
    'force takes the lock from whoever has it',
    { script: 'lock/force', from: `redis.call('hdel', KEYS[1], ARGV[i])`, to: `redis.call('del', KEYS[1])` },
  ],
]

const HAND_OFF_MUTANTS: readonly Mutant[] = [
  [
    'pass takes the lock from whoever has it',
    { script: 'lock/pass', from: `redis.call('hdel', lock, ARGV[1])`, to: `redis.call('del', lock)` },
  ],
  [
    'pass leaves the time of the one before',
    {
      script: 'lock/pass',
      from: `redis.call('hset', lock, nextOwner, 1)\nredis.call('pexpire', lock, ARGV[3])`,
      to: `redis.call('hset', lock, nextOwner, 1)`,
    },
  ],
  [
    'a repeated pass shortens the TTL',
    { script: 'lock/pass', from: `redis.call('pttl', lock) < tonumber(ARGV[3])`, to: `true` },
  ],
  [
    'pass ignores the tombstone of the nextOwner',
    { script: 'lock/pass', from: `redis.call('exists', KEYS[2]) == 1`, to: `false` },
  ],
]

const MUTEX_MUTANTS: readonly Mutant[] = [
  [
    'acquire ignores the tombstone',
    {
      script: 'mutex/acquire',
      from: `redis.call('exists', mutex, KEYS[2], KEYS[3])`,
      to: `redis.call('exists', mutex, KEYS[3])`,
    },
  ],
  [
    'acquire does not look whether it is free',
    {
      script: 'mutex/acquire',
      from: `redis.call('exists', mutex, KEYS[2], KEYS[3])`,
      to: `redis.call('exists', KEYS[2], KEYS[3])`,
    },
  ],
  [
    'a repeated acquire shortens the TTL',
    { script: 'mutex/acquire', from: `redis.call('pttl', mutex) < tonumber(ARGV[2])`, to: `true` },
  ],
  [
    'release does not look for its token',
    {
      script: 'mutex/release',
      from: `local ours = holder == ARGV[1] or holder == ARGV[1] .. suffix`,
      to: `local ours = holder`,
    },
  ],
  [
    'release leaves no tombstone',
    { script: 'mutex/release', from: `writeTombstone(KEYS[2], ARGV[5])`, to: '' },
  ],
  ['release tells nobody', { script: 'mutex/release', from: `if released then`, to: `if false then` }],
  [
    'the rest of a minimum hold can be renewed',
    { script: 'mutex/release', from: `local suffix = ':0'`, to: `local suffix = ''` },
  ],
  [
    'renew does not look for its token',
    { script: 'mutex/renew', from: `if holder == ARGV[i + 1] then`, to: `if holder then` },
  ],
  [
    'renew shortens the TTL',
    { script: 'mutex/renew', from: `redis.call('pttl', mutex) < ttlMs`, to: `true` },
  ],
  [
    'force takes the mutex from whoever has it',
    {
      script: 'mutex/force',
      from: `redis.call('get', KEYS[1]) ~= ARGV[1]`,
      to: `redis.call('exists', KEYS[1]) == 0`,
    },
  ],
]

const NUM_RUNS = 1_000

describe('a script that is broken on purpose is found', () => {
  const test = testWithHarness(() => RedisHarness.open())

  const expectDetected = (
    harness: RedisHarness,
    histories: fc.Arbitrary<Action[]>,
    mutation: ScriptMutation,
  ) =>
    expectDisagreement(histories, (history) => harness.send(history, { mutation }), {
      numRuns: NUM_RUNS,
      seed: 42,
    })

  test.for(LOCK_MUTANTS)('lock: %s', ([, mutation], { harness }) =>
    expectDetected(harness, lockHistories, mutation),
  )
  test.for(HAND_OFF_MUTANTS)('lock: %s', ([, mutation], { harness }) =>
    expectDetected(harness, handOffHistories, mutation),
  )
  test.for(MUTEX_MUTANTS)('mutex: %s', ([, mutation], { harness }) =>
    expectDetected(harness, mutexHistories, mutation),
  )

  test('and shown by a history of the few steps that it takes', async ({ harness }) => {
    const [, ignoresTombstone] = LOCK_MUTANTS[0] ?? []
    if (ignoresTombstone === undefined) throw new Error('there is nothing broken')
    const { counterexample } = await fc.check(
      fc.asyncProperty(lockHistories, async (history) =>
        (await harness.send(history, { mutation: ignoresTombstone }))(),
      ),
      { numRuns: NUM_RUNS, seed: 42 },
    )
    const [history = []] = counterexample ?? []
    expect(history.map(({ op }) => op).slice(0, 2)).toEqual(['lock.release', 'lock.acquire'])
    expect(history.length).toBeLessThan(4)
  })
})
