import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Change } from './script-mutation.js'
import { agree, disagree } from './compare-histories.js'
import { fencedHistories, spinHistories } from './history.js'
import { onSides } from './harness-fixture.js'
import { LOCKS, Model, Sides, TOKENS } from './redis-harness.js'

const compared = onSides(() => Sides.open())

describe('the scripts do what the model says: replies, keys, TTLs and messages, after every step', () => {
  compared('histories of fenced locks, with their tokens', ({ sides }) =>
    agree(fencedHistories, (history) => sides.send(history, { view: TOKENS }), { numRuns: 400 }),
  )
  compared('histories of spin locks', ({ sides }) =>
    agree(spinHistories, (history) => sides.send(history, { view: LOCKS }), { numRuns: 300 }),
  )
  compared('the same where operations share commands', async ({ sides }) => {
    await agree(fencedHistories, (history) => sides.send(history, { view: TOKENS, together: true }), {
      numRuns: 200,
    })
    await agree(spinHistories, (history) => sides.send(history, { view: LOCKS, together: true }), {
      numRuns: 200,
    })
  })
})

test('whatever happens, no token is given twice, and each is higher than those before it', async () => {
  await fc.assert(
    fc.asyncProperty(fencedHistories, async (history) => {
      const model = new Model(TOKENS)
      const last = new Map<string, number>()
      for (const act of history) {
        const reply = await model.act(act)
        if (act.op === 'fenced.token')
          expect(reply).toEqual({ outcome: 'known', token: last.get(act.name) ?? 0 })
        if (act.op === 'fenced.raise') last.set(act.name, Math.max(last.get(act.name) ?? 0, act.floor))
        if ((act.op !== 'fenced.acquire' && act.op !== 'fenced.pass') || !granted(reply)) continue
        expect(reply.token).toBeGreaterThan(last.get(act.name) ?? 0)
        last.set(act.name, reply.token)
      }
    }),
    { numRuns: 500 },
  )
})

function granted(reply: unknown): reply is { readonly token: number } {
  return (reply as { readonly outcome: string }).outcome === 'granted'
}

type Breakage = readonly [what: string, change: Change]

const FENCED: readonly Breakage[] = [
  [
    'a nested entry gets no new token',
    {
      script: 'fenced/acquire',
      from: `local token = redis.call('incr', KEYS[3])`,
      to: `local token = held and last or redis.call('incr', KEYS[3])`,
    },
  ],
  [
    'a token is spent on those who find the lock taken',
    {
      script: 'fenced/acquire',
      from: `local holder = firstOwner(lock)`,
      to: `redis.call('incr', KEYS[3]) local holder = firstOwner(lock)`,
    },
  ],
  [
    'the token lives as long as the lock',
    {
      script: 'fenced/acquire',
      from: `return {1, string`,
      to: `redis.call('pexpire', KEYS[3], ARGV[3]) return {1, string`,
    },
  ],
  [
    'acquire ignores the tombstone',
    { script: 'fenced/acquire', from: `redis.call('exists', KEYS[2]) == 1`, to: `false` },
  ],
  [
    'a nested acquire creates the key',
    { script: 'fenced/acquire', from: `not held and count > 1`, to: `false` },
  ],
  [
    'a repeated acquire lowers the count',
    { script: 'fenced/acquire', from: `tonumber(held) < count`, to: `tonumber(held) ~= count` },
  ],
  [
    'a repeated acquire shortens the TTL',
    { script: 'fenced/acquire', from: `redis.call('pttl', lock) < leaseMs`, to: `true` },
  ],
  [
    'acquire enters beside the holder',
    { script: 'fenced/acquire', from: `redis.call('exists', lock) == 1`, to: `false` },
  ],
]

const FENCED_PASS: readonly Breakage[] = [
  [
    'the nextOwner gets the token of the one before',
    { script: 'fenced/pass', from: `redis.call('incr', KEYS[3])`, to: `last` },
  ],
  [
    'a token is spent although there is nothing to hand on',
    {
      script: 'fenced/pass',
      from: `return redis.call('exists', lock) == 1 and -1 or 0`,
      to: `redis.call('incr', KEYS[3]) return redis.call('exists', lock) == 1 and -1 or 0`,
    },
  ],
  ['both hold the lock', { script: 'fenced/pass', from: `redis.call('hdel', lock, ARGV[1])`, to: `` }],
  [
    'an nextOwner that was ended comes back',
    { script: 'fenced/pass', from: `redis.call('exists', KEYS[2]) == 1`, to: `false` },
  ],
]

const SPIN: readonly Breakage[] = [
  [
    'release does not look for its owner',
    { script: 'spin/release', from: `redis.call('hdel', lock, owner)`, to: `redis.call('del', lock)` },
  ],
  [
    'release tells',
    {
      script: 'spin/release',
      from: `return redis.call('exists', lock) == 1 and -1 or 0\nend`,
      to: `return redis.call('exists', lock) == 1 and -1 or 0\nend redis.call('publish', 'x', '0')`,
    },
  ],
  [
    'release leaves no tombstone',
    { script: 'spin/release', from: `writeTombstone(KEYS[2], ARGV[3])`, to: '' },
  ],
  [
    'release frees a lock that has to stay shut',
    { script: 'spin/release', from: `redis.call('hset', lock, owner .. suffix, 1)`, to: `` },
  ],
  [
    'force takes the lock from whoever has it',
    { script: 'spin/force', from: `redis.call('hdel', KEYS[1], owner)`, to: `redis.call('del', KEYS[1])` },
  ],
]

describe('a script that is broken on purpose is found', () => {
  compared.for([...FENCED, ...FENCED_PASS])('fenced: %s', ([, change], { sides }) =>
    disagree(fencedHistories, (history) => sides.send(history, { view: TOKENS, change }), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
  compared.for(SPIN)('spin: %s', ([, change], { sides }) =>
    disagree(spinHistories, (history) => sides.send(history, { view: LOCKS, change }), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
})
