/** Mutants of the ZooKeeper store. */
import { NETWORK_FAULTS } from '../faults/common.js'
import { ZOOKEEPER_FAULTS } from '../faults/zookeeper.js'
import type { Mutant } from './mutants.js'

export const ZOOKEEPER_MUTANTS: readonly Mutant[] = [
  {
    name: 'gap-entered',
    description: "a waiter whose predecessor's node was deleted assumes that it is first in the queue",
    kind: 'lock',
    topology: 'zookeeper',
    edits: [
      {
        file: 'engine/model/sequence-queue.ts',
        from: `return behind === undefined ? 'first' : { behind }`,
        to: `return entries.some(({ sequence }) => sequence === own.sequence - 1) && behind ? { behind } : 'first'`,
      },
    ],
    faults: [],
    profile: { longHoldRate: 0, singleAttemptRate: 0, fixedLeaseRate: 0.4, pauseMs: 60 },
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'proof-forgotten',
    description:
      'a holder keeps its lease until the session is reported as expired, even without acknowledged renewals',
    kind: 'lock',
    topology: 'zookeeper',
    edits: [
      {
        file: 'lease/hold/hold.ts',
        from: `this.deadlineMs = slept ? deadlineMs : Math.max(this.deadlineMs, deadlineMs)`,
        to: `this.deadlineMs = deadlineMs + 60_000`,
      },
    ],
    faults: [NETWORK_FAULTS.blackHole],
    profile: { longHoldRate: 0.8, singleAttemptRate: 0, fixedLeaseRate: 0, pauseMs: 60 },
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'ghost-forgotten',
    description: 'a create request whose reply was lost is assumed to have failed',
    kind: 'lock',
    topology: 'zookeeper',
    edits: [
      {
        file: 'stores/zookeeper/sequential/locks.ts',
        from: `if (error.outcome === 'unknown') entry.markUnknown()`,
        to: `if (error.outcome !== 'unknown') entry.markUnknown()`,
      },
    ],
    faults: [ZOOKEEPER_FAULTS.lostWriteReplies],
    profile: { longHoldRate: 0, singleAttemptRate: 0.2, fixedLeaseRate: 0.4, pauseMs: 60 },
    detectedBy: ['ghost', 'regrant', 'wakeup'],
  },
]
