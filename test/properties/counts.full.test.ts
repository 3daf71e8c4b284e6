import type fc from 'fast-check'
import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import {
  semaphoreAndLatchHistories,
  COUNTS,
  latchHistories,
  roundHistories,
  semaphoreHistories,
} from './count-history.js'
import type { Action } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

const test = testWithHarness(() => RedisHarness.open())

describe('the scripts do what the model says: replies, keys, TTLs and messages, after every step', () => {
  test('histories of semaphores', ({ harness }) =>
    expectAgreement(semaphoreHistories, (history) => harness.send(history, { view: COUNTS }), {
      numRuns: 400,
    }))
  test('histories of latches', ({ harness }) =>
    expectAgreement(latchHistories, (history) => harness.send(history, { view: COUNTS }), { numRuns: 300 }))
  test('histories of rounds of a latch', ({ harness }) =>
    expectAgreement(roundHistories, (history) => harness.send(history, { view: COUNTS }), { numRuns: 300 }))
  test('histories of both on one name', ({ harness }) =>
    expectAgreement(semaphoreAndLatchHistories, (history) => harness.send(history, { view: COUNTS }), {
      numRuns: 200,
    }))
})

describe('a broken script is found', () => {
  const MUTANTS: readonly (readonly [
    what: string,
    histories: fc.Arbitrary<Action[]>,
    mutation: ScriptMutation,
  ])[] = [
    [
      'a copy of an acquire takes permits again',
      semaphoreHistories,
      { script: 'semaphore/acquire', from: 'if record then', to: 'if record == 0 then' },
    ],
    [
      'an ended request is granted',
      semaphoreHistories,
      { script: 'semaphore/acquire', from: 'return -2', to: 'return {1, 0}' },
    ],
    [
      'too few permits are enough',
      semaphoreHistories,
      { script: 'semaphore/acquire', from: 'count >= permits', to: 'count > 0' },
    ],
    [
      'a request is ended twice',
      semaphoreHistories,
      { script: 'semaphore/end', from: `if record == 'ended' then`, to: `if record == '' then` },
    ],
    [
      'giving back makes a number where there is none',
      semaphoreHistories,
      { script: 'semaphore/end', from: 'if not newCount then', to: 'if false then' },
    ],
    [
      'undoing gives back what the caller thinks, not what was taken',
      semaphoreHistories,
      { script: 'semaphore/end', from: 'delta and -delta or tonumber(ARGV[1])', to: 'tonumber(ARGV[1])' },
    ],
    [
      'a negative number is told',
      semaphoreHistories,
      { script: 'semaphore/add', from: `tonumber(sum) < 0 and '0' or sum`, to: 'sum' },
    ],
    [
      'adding forgets the TTL',
      semaphoreHistories,
      {
        script: 'semaphore/add',
        from: `redis.call('incrby', semaphore, value and ARGV[1] or sum)`,
        to: `redis.call('set', semaphore, sum)`,
      },
    ],
    [
      'draining forgets the TTL',
      semaphoreHistories,
      {
        script: 'semaphore/drain',
        from: `redis.call('decrby', semaphore, permits)`,
        to: `redis.call('set', semaphore, '0')`,
      },
    ],
    [
      'draining fills up what is below zero',
      semaphoreHistories,
      {
        script: 'semaphore/drain',
        from: 'if count <= 0 then',
        to: `if count < 0 then redis.call('set', semaphore, '0') end\nif count <= 0 then`,
      },
    ],
    [
      'a note stays for ever',
      semaphoreHistories,
      {
        script: 'semaphore/acquire',
        from: `redis.call('set', request, '-' .. ARGV[1], 'px', ARGV[3])`,
        to: `redis.call('set', request, '-' .. ARGV[1])`,
      },
    ],
    [
      'setting overwrites',
      semaphoreHistories,
      { script: 'semaphore/set', from: 'if value then\nreturn 0', to: 'if false then\nreturn 0' },
    ],
    [
      'a copy of a count-down counts again',
      latchHistories,
      { script: 'latch/count-down', from: 'if record then', to: 'if record == 0 then' },
    ],
    [
      'zero stays as a key',
      latchHistories,
      { script: 'latch/count-down', from: `redis.call('del', latch)`, to: `redis.call('set', latch, '0')` },
    ],
    [
      'a count-down of nothing is told',
      latchHistories,
      { script: 'latch/count-down', from: 'if count == 1 then', to: 'if true then' },
    ],
    [
      'an undone count-down that opened shuts again',
      roundHistories,
      { script: 'latch/cancel', from: 'if not count or count < 1 or', to: 'count = count or 0\nif' },
    ],
    [
      'a count-down is undone in the next round',
      roundHistories,
      { script: 'latch/cancel', from: ' or currentRound[1] and currentRound[1] ~= roundId', to: '' },
    ],
    [
      'a count-down is undone in a round that a peer has begun',
      roundHistories,
      {
        script: 'latch/cancel',
        from: 'if count > tonumber(countAfter)',
        to: 'if false and count > tonumber(countAfter)',
      },
    ],
    [
      'of two count-downs of a round one is undone',
      roundHistories,
      { script: 'latch/cancel', from: `redis.call('hincrby', round, 'undone', 1)`, to: '' },
    ],
    [
      'a new round does not begin',
      roundHistories,
      { script: 'latch/set', from: 'startRound(round, request, ARGV[2])', to: '' },
    ],
    [
      'a count of zero leaves a key',
      latchHistories,
      {
        script: 'latch/set',
        from: `if ARGV[1] == '0' then\nredis.call('del', latch)`,
        to: 'if false then',
      },
    ],
    [
      'deleting tells nobody',
      latchHistories,
      { script: 'latch/delete', from: `redis.pcall(ARGV[3], ARGV[2], '0')`, to: '0' },
    ],
    [
      'deleting tells that the latch is shut',
      latchHistories,
      {
        script: 'latch/delete',
        from: `redis.pcall(ARGV[3], ARGV[2], '0')`,
        to: `redis.pcall(ARGV[3], ARGV[2], '1')`,
      },
    ],
  ]

  test.for(MUTANTS)('%s', ([, histories, mutation], { harness }) =>
    expectDisagreement(histories, (history) => harness.send(history, { view: COUNTS, mutation }), {
      numRuns: 600,
    }),
  )
})
