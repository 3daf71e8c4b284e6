import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import { FAIR_NAME, fairHistories, tamperedHistories } from './fair-history.js'
import { FairModel, FairHarness } from './fair-harness.js'
import { SEED_HALVES } from './seed-halves.js'
import { testWithHarness } from './harness-fixture.js'

describe('the scripts of the fair lock', () => {
  const harnessTest = testWithHarness(() => FairHarness.open())

  describe.each(SEED_HALVES)('%s', (_, seed) => {
    harnessTest(
      'do what the model says: replies, keys, deadlines, TTLs and messages, after every step',
      ({ harness }) =>
        expectAgreement(fairHistories, (history) => harness.send(history), { numRuns: 200, ...seed }),
    )

    harnessTest('also after others have touched lock and queue', ({ harness }) =>
      expectAgreement(tamperedHistories, (history) => harness.send(history), { numRuns: 200, ...seed }),
    )
  })

  const mutants: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
    [
      'a late copy joins again',
      { script: 'fair/acquire', from: `redis.call('exists', KEYS[2]) == 1`, to: 'false' },
    ],
    ['a newcomer overtakes', { script: 'fair/acquire', from: `not head or head == owner`, to: 'true' }],
    [
      'a second one moves its deadline',
      { script: 'fair/acquire', from: `options.head == owner and`, to: '' },
    ],
    ['nobody moves up', { script: 'fair/abandon', from: `lagMs - waitMs`, to: 'lagMs' }],
    ['a grant does not move them on', { script: 'fair/acquire', from: `lagMs - waitMs`, to: '-waitMs' }],
    [
      'a head that gives up does not move them on',
      { script: 'fair/abandon', from: `lagMs - waitMs`, to: '-waitMs' },
    ],
    [
      'those before it move up, too',
      {
        script: 'fair/abandon',
        from: `position + 1, lagMs`,
        to: `1, lagMs`,
      },
    ],
    [
      'the head is not told',
      {
        script: 'fair/release',
        from: `local published = notify(head, ARGV[2], ARGV[3])`,
        to: 'local published = true',
      },
    ],
    [
      'an expired lock wakes nobody',
      {
        script: 'fair/release',
        from: `if released == 0 and (found == 1 or taken) then`,
        to: `if released == 0 then if found == 0 and not taken then return 0 end`,
      },
    ],
    [
      'nobody hears that the queue was lost',
      { script: 'fair/acquire', from: `if ARGV[9] == '1' and not head then`, to: 'if false then' },
    ],
    ['the dead are kept', { script: 'fair/acquire', from: `not remainingMs or remainingMs > 0`, to: 'true' }],
    ['the living are dropped', { script: 'fair/acquire', from: `head ~= caller and`, to: '' }],
    [
      'a new head is not told',
      {
        script: 'fair/acquire',
        from: `if headChanged and head and head ~= owner and needsWakeUp(ttlMs, headRemainingMs, pollMs) then`,
        to: 'if false then',
      },
    ],
  ]
  harnessTest.for(mutants)('a broken one is found: %s', ([, mutation], { harness }) =>
    expectDisagreement(fairHistories, (history) => harness.send(history, mutation), {
      numRuns: 3_000,
      seed: 10,
    }),
  )
})

/** What the model itself promises, whatever happens. */
describe('the model', () => {
  const histories = fc.sample(fairHistories, { numRuns: 400, seed: 7 })

  test('list and deadlines always agree, and nobody in the queue holds the lock', async () => {
    for (const history of histories) {
      const model = new FairModel()
      for (const act of history) {
        await model.act(act)
        const { owners, deadlines } = model.queue
        expect(new Set(owners)).toEqual(new Set(deadlines.keys()))
        expect(owners.length).toBe(deadlines.size)
      }
    }
  })

  test('only the head is granted the lock, and nobody who comes later stands before', async () => {
    let grants = 0
    for (const history of histories) {
      const model = new FairModel()
      for (const act of history) {
        const before = model.queue.owners
        const held = model.state.value !== undefined
        const reply = (await model.act(act)) as { readonly outcome?: string } | null
        const after = model.queue.owners
        if (act.op === 'fair.acquire' && !held && reply?.outcome === 'granted' && before.length > 0) {
          grants += 1
          // All that stood before it were dead.
          const rest = before.slice(before.indexOf(act.owner) + 1)
          expect(after).toEqual(before.includes(act.owner) ? rest : [])
        }
        const stayed = after.filter((owner) => before.includes(owner))
        expect(stayed).toEqual(before.filter((owner) => after.includes(owner)))
      }
    }
    expect(grants).toBeGreaterThan(100)
  })

  test('whoever looks every 10 s keeps its place, also if the queue never empties', async () => {
    // The next one has always just looked: it does not look again while it is the head.
    const turn = fc.record({
      ms: fc.integer({ min: 1, max: 9_999 }),
      leaseMs: fc.integer({ min: 10_000, max: 40_000 }),
      waitMs: fc.integer({ min: 1_000, max: 60_000 }),
    })
    const expectServedInOrder = async (turns: readonly { ms: number; leaseMs: number; waitMs: number }[]) => {
      const model = new FairModel()
      const requests = turns.map(({ leaseMs, waitMs }, i) => {
        const fields = {
          name: FAIR_NAME,
          owner: `client:${i}`,
          leaseMs,
          waitMs,
          join: true,
          wasQueued: false,
          pollMs: 10_000,
        }
        return { op: 'fair.acquire', ...fields } as const
      })
      for (const request of requests.slice(0, 4)) await model.act(request)
      for (const [i, { owner }] of requests.slice(0, -4).entries()) {
        await model.act({ op: 'time', ms: turns[i]?.ms ?? 0 })
        for (const other of requests.slice(i + 2, i + 4)) await model.act(other)
        await model.act({ op: 'fair.release', name: FAIR_NAME, owner, keepMs: 0, tombstoneMs: 0 })
        const expectedQueue = requests.slice(i + 1, i + 4)
        expect(model.queue.owners).toEqual(expectedQueue.map((waiter) => waiter.owner))
        for (const next of requests.slice(i + 1, i + 2))
          expect(await model.act(next)).toEqual({ outcome: 'granted' })
        for (const last of requests.slice(i + 4, i + 5)) await model.act(last)
      }
    }
    await fc.assert(fc.asyncProperty(fc.array(turn, { minLength: 60, maxLength: 120 }), expectServedInOrder))
  })

  test('about a third of the steps of time cross an expiry or a deadline', async () => {
    let [steps, crossings] = [0, 0]
    for (const history of histories) {
      const model = new FairModel()
      for (const act of history) {
        const wallMs = model.clock.wall()
        const before = Object.keys(model.keys()).length
        await model.act(act)
        if (act.op !== 'time' || before === 0) continue
        steps += 1
        const due = [...model.queue.deadlines.values()].some((ms) => ms > wallMs && ms <= model.clock.wall())
        if (due || Object.keys(model.keys()).length < before) crossings += 1
      }
    }
    expect(steps).toBeGreaterThan(500)
    expect(crossings / steps).toBeGreaterThan(0.25)
    expect(crossings / steps).toBeLessThan(0.6)
  })
})
