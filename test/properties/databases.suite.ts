/** The engine on a database does what the model says: replies, rows, ends and messages, after every step. */
import type fc from 'fast-check'
import { describe } from 'vitest'
import type { OpenPool } from '../contract/sql-contracts.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { bothHistories, latchHistories, roundHistories, semaphoreHistories } from './count-history.js'
import { DatabaseSides } from './database-harness.js'
import { FAIR, HEARD_COUNTS, PERMITS } from './database-views.js'
import { agree } from './compare-histories.js'
import { fairHistories } from './fair-history.js'
import {
  fencedHistories,
  lockHistories,
  mixedHistories,
  multiHistories,
  mutexHistories,
  passingHistories,
  spinHistories,
  type Act,
} from './history.js'
import { onSides } from './harness-fixture.js'
import { undisturbedHistories } from './permits-history.js'
import { READ_WRITE, readWriteAndLockHistories, readWriteHistories } from './read-write-history.js'
import { LOCKS, TOKENS, type View } from './redis-harness.js'

const HISTORIES: readonly (readonly [what: string, histories: fc.Arbitrary<Act[]>, view: View])[] = [
  ['re-entrant locks', lockHistories, LOCKS],
  ['locks that are handed on', passingHistories, LOCKS],
  ['mutexes', mutexHistories, LOCKS],
  ['both on one name', mixedHistories, LOCKS],
  ['fenced locks, with their tokens', fencedHistories, TOKENS],
  ['spin locks', spinHistories, LOCKS],
  ['several locks at once', multiHistories, LOCKS],
  ['read/write locks', readWriteHistories, READ_WRITE],
  ['read/write locks and others on one name', readWriteAndLockHistories, READ_WRITE],
  ['fair locks and their queues', fairHistories, FAIR],
  ['semaphores', semaphoreHistories, HEARD_COUNTS],
  ['latches', latchHistories, HEARD_COUNTS],
  ['rounds of a latch', roundHistories, HEARD_COUNTS],
  ['semaphores and latches on one name', bothHistories, HEARD_COUNTS],
  ['permits that expire', undisturbedHistories, PERMITS],
]

/** Where the histories run, and how many of each kind. */
export interface Terms {
  readonly start: () => Promise<DatabaseServer>
  readonly openPool: OpenPool
  readonly numRuns: number
}

export function historiesOnDatabase(title: string, { start, openPool, numRuns }: Terms): void {
  describe(`${title} the engine does what the model says, after every step of histories of`, () => {
    const compared = onSides(() => DatabaseSides.open(start, openPool))
    compared.for(HISTORIES)('%s', ([, histories, view], { sides }) =>
      agree(histories, (history) => sides.send(history, view), { numRuns }),
    )
    compared.for(HISTORIES)('%s, in concurrent batches', ([, histories, view], { sides }) =>
      agree(histories, (history) => sides.send(history, view, true), { numRuns: Math.ceil(numRuns / 2) }),
    )
  })
}
