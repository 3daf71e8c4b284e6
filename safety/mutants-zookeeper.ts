/** Locks on ZooKeeper that are broken on purpose. */
import { BYTE_FAULTS } from './faults.js'
import { ZOOKEEPER_FAULTS } from './faults-zookeeper.js'
import type { Mutant } from './mutants.js'

export const ZOOKEEPER_MUTANTS: readonly Mutant[] = [
  {
    name: 'gap-entered',
    what: 'who stands behind a place that has ended takes itself for the first',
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
    what: 'a holder believes in its lease until it hears that the session is over, whatever was proven',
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
    what: 'a place whose answer was lost counts as never taken',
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
