/** Repeats the other histories with added reservations, and with a `waitedMs` in each acquire. */
import fc from 'fast-check'
import { describe } from 'vitest'
import type { Topic } from '../../src/engine/engine.js'
import { ALL_PERMITS, type ReservationSet } from '../../src/engine/operations/reservation.js'
import type { ScriptMutation } from './script-mutation.js'
import { COUNTS, semaphoreHistories } from './count-history.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import {
  fencedHistories,
  TIME_UNIT_MS,
  multiHistories,
  mutexHistories,
  NAMES,
  handOffHistories,
  type Action,
} from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { NAME, permitHistories } from './permits-history.js'
import { PermitHarness } from './permits-harness.js'
import { READ_WRITE, readWriteHistories } from './read-write-history.js'
import {
  LOCKS,
  reservationText,
  RedisHarness,
  TOKENS,
  type KeyEntry,
  type StateView,
} from './redis-harness.js'
import { operation } from './operation.js'

type Family = Exclude<Topic['family'], 'latch'>

const PREFIXES: Readonly<Record<Family, string>> = {
  lock: 'redisson_unlock_latch',
  'read-write': 'redisson_unlock_latch',
  mutex: 'holdfast_mutex_tombstone',
  semaphore: 'holdfast_request',
}

function withReservationSteps<A extends { readonly op: string }>(
  histories: fc.Arbitrary<A[]>,
  family: Family,
  name: string = NAMES[0],
): fc.Arbitrary<(A | ReservationSet)[]> {
  const set: fc.Arbitrary<ReservationSet> = operation('reservation.set', {
    family: fc.constant(family),
    name: fc.constant(name),
    id: fc.constantFrom('queue:1', 'queue:2'),
    waitedMs: fc.constantFrom(1_000, 1_300, 1_301, 6_000, 7_300, 7_301),
    permits: fc.constantFrom(-3, -2, 0, 1, 2, 3, ALL_PERMITS),
    ttlMs: fc.constantFrom(0, TIME_UNIT_MS, 3 * TIME_UNIT_MS, 5 * TIME_UNIT_MS),
  })
  const extra = fc.record({
    before: fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: set }),
    waitedMs: fc.constantFrom(undefined, -1, -1, 0, 0, 1_000, 1_300),
  })
  return fc.tuple(histories, fc.array(extra, { minLength: 35, maxLength: 35 })).map(([actions, extras]) =>
    actions.flatMap((act, i) => {
      const { before, waitedMs } = extras[i] ?? {}
      const request = /\.(acquire|pass)$/.test(act.op) ? { ...act, waitedMs } : act
      return before === undefined ? [request] : [before, request]
    }),
  )
}

function withReservation(view: StateView, family: Family): StateView {
  const entries: StateView['entries'] = (name, state, nowMs) => {
    const { reservation } = state
    if (reservation === undefined) return view.entries(name, state, nowMs)
    const [text, ttlMs] = [reservationText(reservation), reservation.endMs - nowMs]
    const entry: KeyEntry =
      PREFIXES[family] === 'redisson_unlock_latch'
        ? { type: 'hash', value: { waiter: text }, ttlMs }
        : { type: 'string', value: text, ttlMs }
    return [...view.entries(name, state, nowMs), [`${PREFIXES[family]}:{${name}}:reservation`, entry]]
  }
  return { ...view, entries }
}

const ignoreReservation = (script: string): ScriptMutation => ({ script, from: 'return -5', to: '' })

const OBJECTS: readonly (readonly [
  string,
  fc.Arbitrary<Action[]>,
  Family,
  StateView,
  readonly ScriptMutation[],
])[] = [
  [
    'locks',
    handOffHistories,
    'lock',
    LOCKS,
    [
      ignoreReservation('lock/acquire'),
      ignoreReservation('lock/pass'),
      { script: 'lock/reserve', from: 'or 1300', to: 'or 300' },
      { script: 'lock/reserve', from: 'if theirId == id then', to: 'if theirId then' },
      { script: 'lock/acquire', from: `waitedMs == '-1' and idle`, to: 'false' },
    ],
  ],
  [
    'fenced locks',
    fencedHistories,
    'lock',
    TOKENS,
    [ignoreReservation('fenced/acquire'), ignoreReservation('fenced/pass')],
  ],
  [
    'multi-locks',
    multiHistories,
    'lock',
    LOCKS,
    [{ script: 'multi/acquire', from: 'return {-5, i - 1}', to: '' }],
  ],
  ['mutexes', mutexHistories, 'mutex', LOCKS, [ignoreReservation('mutex/acquire')]],
  [
    'read/write locks',
    readWriteHistories,
    'read-write',
    READ_WRITE,
    [
      ignoreReservation('read/acquire'),
      ignoreReservation('write/acquire'),
      { script: 'write/acquire', from: 'liveReader(lock) or', to: '' },
    ],
  ],
  [
    'semaphores',
    semaphoreHistories,
    'semaphore',
    COUNTS,
    [
      ignoreReservation('semaphore/acquire'),
      { script: 'mutex/reserve', from: 'permits >= -tonumber(theirPermits) and', to: '' },
    ],
  ],
]

describe.each(OBJECTS)('reservations of %s', (_, base, family, plain, mutations) => {
  const harnessTest = testWithHarness(() => RedisHarness.open())
  const histories = withReservationSteps(base, family)
  const view = withReservation(plain, family)

  harnessTest('the Lua scripts match the model on random histories', ({ harness }) =>
    expectAgreement(histories, (history) => harness.send(history, { view }), { numRuns: 100 }),
  )
  for (const mutation of mutations)
    harnessTest(`the model comparison detects ${mutation.script} without "${mutation.from}"`, ({ harness }) =>
      expectDisagreement(histories, (history) => harness.send(history, { view, mutation }), {
        numRuns: 1_000,
        seed: 1,
      }),
    )
})

describe('reservations of permits with leases', () => {
  const harnessTest = testWithHarness(() => PermitHarness.open())
  const histories = withReservationSteps(permitHistories, 'semaphore', NAME)

  harnessTest('the Lua scripts match the model on random histories', ({ harness }) =>
    expectAgreement(histories, (history) => harness.send(history), { numRuns: 100 }),
  )
  harnessTest.for([
    ['ignores acquired permits', `redis.call('zcard', leases) == 0`, 'true'],
    ['takes the fast path despite a reservation', `'exists', KEYS[3], KEYS[4]`, `'exists', KEYS[3]`],
  ] as const)('the model comparison detects a script that %s', ([, from, to], { harness }) => {
    const mutation = { script: 'permits/acquire', from, to }
    return expectDisagreement(histories, (history) => harness.send(history, mutation), {
      numRuns: 1_000,
      seed: 1,
    })
  })
})
