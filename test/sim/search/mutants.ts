/** Broken copies of the library, as targets for the search. */
import { fileURLToPath } from 'node:url'
import { MUTANTS, MutatedSource, type Mutant } from '../../../safety/mutants/mutants.js'
import { compileLibrary, type LoadLibrary } from './library.js'
import type { Check } from './history.js'
import type { Focus, ObjectKind } from './scenario.js'

const OBJECTS: Readonly<Record<string, ObjectKind>> = {
  lock: 'lock',
  mutex: 'mutex',
  spin: 'spinLock',
  fair: 'fairLock',
  fenced: 'fencedLock',
  'read-write': 'readWriteLock',
  permits: 'permitSemaphore',
  multi: 'multiLock',
  // The safety run has a latch and a semaphore beside every kind of lock.
  'latch-twice': 'countDownLatch',
  'semaphore-twice': 'semaphore',
}

export interface SimulatedMutant extends Pick<Mutant, 'name' | 'description' | 'edits'> {
  /** The store and the object that it breaks, if the search is told. The seed still decides everything else. */
  readonly focus?: Focus
  /** The check that must find it. By default any will do. */
  readonly check?: Check
}

/**
 * The mutants of the safety run that need only one Redis or PostgreSQL server. `rows-unlogged` shows only after a crash of
 * the server, which is not simulated.
 */
const SAFETY_MUTANTS = MUTANTS.filter(
  ({ name, topology = 'single' }) => ['single', 'postgres'].includes(topology) && name !== 'rows-unlogged',
).map((mutant): SimulatedMutant => {
  const { name, kind, topology } = mutant
  const store = topology === 'postgres' ? 'postgres' : 'redis'
  return { ...mutant, focus: { store, object: OBJECTS[name] ?? OBJECTS[kind] } }
})

/** The default mix must find these without being told where to look. */
const UNHINTED_MUTANTS: readonly SimulatedMutant[] = [
  {
    name: 'attempt-repeated',
    description: 'a retry of a job ignores who ran last',
    edits: [
      { file: 'jobs/run-recorder.ts', from: 'run?.owner === failed.owner &&', to: 'run !== undefined &&' },
    ],
  },
  {
    name: 'request-unwritten',
    description: "a call that asks for a release shares a listener's read",
    edits: [{ file: 'lease/release-requests/channel.ts', from: ' && (shared.isRequest || !asks)', to: '' }],
  },
  {
    name: 'pause-unstored',
    description: 'a waiter that gives way does not store the pause',
    edits: [
      { file: 'lease/waiting/reserver.ts', from: 'compensations.abandon(pause, RESERVATION_TTL_MS)', to: '' },
    ],
  },
  {
    name: 'ttl-shared',
    description: 'leases with different TTLs share a renewal',
    edits: [{ file: 'lease/hold/watchdog.ts', from: ' || group.ttlMs !== ttlMs', to: '' }],
  },
  {
    name: 'binding-kept',
    description: 'an extended lease on SQLite still ends with its process',
    edits: [{ file: 'stores/sql/process-bound.ts', from: ' && allows !== false', to: '' }],
  },
  {
    name: 'self-wait-presumed',
    description: 'a call that the holder does not await gets SelfHeldError',
    edits: [
      { file: 'lease/acquire/self-wait.ts', from: "(await isAwaitedByHolder(entry)) === 'yes' && ", to: '' },
    ],
  },
  {
    name: 'self-wait-unseen',
    description: 'a holder may wait for itself for ever',
    edits: [
      {
        file: 'lease/acquire/reentry.ts',
        from: 'if (waitsForEver) throw selfWaitError(call, blockingLease)',
        to: '',
      },
    ],
  },
]

const QUEUE_MUTANTS: readonly SimulatedMutant[] = [
  {
    name: 'queue-ignored',
    description: 'an acquire ignores the queue',
    check: 'queue',
    edits: [{ file: 'stores/redis/lua/include/queue.lua', from: 'first and first ~= waiter', to: 'false' }],
  },
  {
    name: 'queue-unsorted',
    description: 'a waiter joins the queue on PostgreSQL in any place',
    check: 'queue',
    focus: { store: 'postgres' },
    edits: [
      { file: 'stores/sql/queue-rows.ts', from: 'ORDER BY since COLLATE "C", n', to: 'ORDER BY waiter' },
    ],
  },
  {
    name: 'leave-mute',
    description: 'a waiter that leaves the queue wakes nobody',
    check: 'idle',
    edits: [
      { file: 'stores/redis/lua/include/update-queue.lua', from: 'index == 1 and entries[1]', to: 'false' },
    ],
  },
  {
    name: 'quitter-stays',
    description: 'a waiter that gives up stays in the queue',
    check: 'idle',
    edits: [
      {
        file: 'lease/waiting/queue-place.ts',
        from: 'if (this.#mayHaveEntry)',
        to: 'if (this.#mayHaveEntry && isGranted)',
      },
    ],
  },
  {
    name: 'dead-unskipped',
    description: 'a dead waiter is never skipped',
    check: 'idle',
    edits: [{ file: 'lease/waiting/queue-place.ts', from: "state.kind !== 'stalled' && ", to: '' }],
  },
  {
    name: 'no-last-attempt',
    description: 'a call yields to the queue until it times out',
    check: 'timed out',
    edits: [
      {
        file: 'lease/waiting/queue-place.ts',
        from: 'Math.min(options.waitTimeMs / 2, MAX_LAST_STRETCH_MS)',
        to: '-1',
      },
    ],
  },
  {
    name: 'queue-unreserved',
    description: 'the first waiter of the queue never reserves',
    check: 'turns',
    edits: [
      {
        file: 'lease/waiting/lock-queue.ts',
        from: 'this.#place?.mayBeBehind === true',
        to: 'this.#place !== undefined',
      },
    ],
  },
]

export const SIMULATED_MUTANTS: readonly SimulatedMutant[] = [
  ...SAFETY_MUTANTS,
  ...UNHINTED_MUTANTS,
  ...QUEUE_MUTANTS.map((mutant) => ({
    ...mutant,
    focus: { store: 'redis', fleet: true, ...mutant.focus } as const,
  })),
]

export function compileMutant(mutant: SimulatedMutant): LoadLibrary {
  using mutated = new MutatedSource(mutant)
  return compileLibrary(fileURLToPath(mutated.source))
}
