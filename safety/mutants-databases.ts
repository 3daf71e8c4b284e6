/** Mutants of the SQL store. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DATABASE_FAULTS } from './faults-databases.js'
import { STANDBY_FAULTS } from './faults-standby.js'
import type { Manners } from './messages.js'
import type { Mutant } from './mutants.js'
import type { Fault } from './scene.js'

const USUAL: Manners = { greed: 0.15, haste: 0.2, leased: 0.4, restMs: 60 }

/** Slows all workers for several turns. The usual fault slows only the holder, and mostly ends before its next turn. */
const slowGrants: Fault = {
  name: 'slow replies to all workers',
  on: 'all',
  make: async ({ seats }) => {
    for (const { links } of seats) links.delayReplies(200)
    await sleep(5_000)
    await Promise.all(seats.map(({ links }) => links.pass()))
  },
}

export const DATABASE_MUTANTS: readonly Mutant[] = [
  {
    name: 'row-overwritten',
    what: 'a row is written although another client changed it after it was read',
    kind: 'read-write',
    shape: 'postgres',
    edits: [
      {
        file: 'stores/sql/dialects/postgres.ts',
        from: `lockedIf(table, 'version = v.expected')`,
        to: `lockedIf(table, 'true')`,
      },
    ],
    faults: [],
    manners: USUAL,
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'rows-unlogged',
    what: 'the lock table is unlogged, so PostgreSQL empties it after a crash',
    kind: 'fenced',
    shape: 'postgres',
    edits: [{ file: 'stores/sql/dialects/postgres.ts', from: `CREATE TABLE`, to: `CREATE UNLOGGED TABLE` }],
    faults: [DATABASE_FAULTS.killServer],
    manners: USUAL,
    // Most leases are over before the server is back, but tokens outlive them.
    caughtBy: ['token'],
  },
  {
    name: 'cancel-believed',
    what: 'a commit counts as replicated although its wait for the standby was cancelled',
    kind: 'fenced',
    shape: 'postgres-standby',
    edits: [
      {
        file: 'stores/sql/clients/postgres-session.ts',
        from: `this.#warning = notice`,
        to: `this.#warning = undefined`,
      },
    ],
    faults: [STANDBY_FAULTS.splitBrain],
    manners: USUAL,
    caughtBy: ['overlap', 'token'],
  },
  {
    name: 'look-forgotten',
    what: "the local deadline counts from the write, while the row's expiry counts from the earlier read",
    kind: 'fair',
    shape: 'mariadb',
    edits: [
      {
        file: 'stores/sql/rows/send-tracker.ts',
        from: `if (this.#role !== 'write') for`,
        to: `for`,
      },
    ],
    faults: [slowGrants],
    manners: { greed: 0.8, haste: 0, leased: 1, restMs: 60 },
    caughtBy: ['overlap', 'server'],
  },
]
