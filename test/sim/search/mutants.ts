/** Broken copies of the library, as targets for the search. */
import { fileURLToPath } from 'node:url'
import { MUTANTS, MutatedSource, type Mutant } from '../../../safety/mutants/mutants.js'
import { compileLibrary, type LoadLibrary } from './library.js'
import type { Focus } from './generate.js'
import type { ObjectKind } from './scenario.js'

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

export const SIMULATED_MUTANTS: readonly SimulatedMutant[] = [...SAFETY_MUTANTS, ...UNHINTED_MUTANTS]

export function compileMutant(mutant: SimulatedMutant): LoadLibrary {
  using mutated = new MutatedSource(mutant)
  return compileLibrary(fileURLToPath(mutated.source))
}
