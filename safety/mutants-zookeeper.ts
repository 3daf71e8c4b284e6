/** Mutants of the ZooKeeper store. */
import { BYTE_FAULTS } from './faults.js'
import { ZOOKEEPER_FAULTS } from './faults-zookeeper.js'
import type { Mutant } from './mutants.js'

export const ZOOKEEPER_MUTANTS: readonly Mutant[] = [
  {
    name: 'gap-entered',
    what: "a waiter whose predecessor's node was deleted assumes that it is first in the queue",
    kind: 'lock',
    shape: 'zookeeper',
    edits: [
      {
        file: 'engine/model/sequence-queue.ts',
        from: `return behind === undefined ? 'first' : { behind }`,
        to: `return places.some(({ number }) => number === mine.number - 1) && behind ? { behind } : 'first'`,
      },
    ],
    faults: [],
    manners: { greed: 0, haste: 0, leased: 0.4, restMs: 60 },
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'proof-forgotten',
    what: 'a holder keeps its lease until the session is reported as expired, even without acknowledged renewals',
    kind: 'lock',
    shape: 'zookeeper',
    edits: [
      {
        file: 'lease/hold/hold.ts',
        from: `this.deadlineMs = slept ? deadlineMs : Math.max(this.deadlineMs, deadlineMs)`,
        to: `this.deadlineMs = deadlineMs + 60_000`,
      },
    ],
    faults: [BYTE_FAULTS.blackHole],
    manners: { greed: 0.8, haste: 0, leased: 0, restMs: 60 },
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'ghost-forgotten',
    what: 'a create request whose reply was lost is assumed to have failed',
    kind: 'lock',
    shape: 'zookeeper',
    edits: [
      {
        file: 'stores/zookeeper/sequential/locks.ts',
        from: `if (error.outcome === 'unknown') entry.markUnknown()`,
        to: `if (error.outcome !== 'unknown') entry.markUnknown()`,
      },
    ],
    faults: [ZOOKEEPER_FAULTS.lostAnswers],
    manners: { greed: 0, haste: 0.2, leased: 0.4, restMs: 60 },
    caughtBy: ['ghost', 'regrant', 'wakeup'],
  },
]
