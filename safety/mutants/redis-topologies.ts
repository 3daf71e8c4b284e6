/**
 * Mutants whose bugs appear only with several Redis servers: with replicas, in a cluster, or in a red lock.
 */
import { MASTERS_FAULTS } from '../faults/masters.js'
import { REPLICAS_FAULTS } from '../faults/replicas.js'
import { SENTINEL_FAULTS } from '../faults/sentinel.js'
import { LONG_HOLDS, RENEWED_HOLDS, MIXED_PROFILE } from './profiles.js'
import type { Mutant } from './mutants.js'
import { REPLICA_COUNT } from '../topologies/topology.js'

export const MULTI_SERVER_REDIS_MUTANTS: readonly Mutant[] = [
  {
    name: 'no-wait',
    description: 'grants wait for no replica',
    kind: 'lock',
    topology: 'replicas',
    acks: REPLICA_COUNT,
    edits: [
      {
        file: 'stores/redis/replication.ts',
        from: `return acks === 0 ? undefined :`,
        to: `return acks >= 0 ? undefined :`,
      },
    ],
    faults: [REPLICAS_FAULTS.cutReplicas],
    profile: { ...LONG_HOLDS, fixedLeaseRate: 1 },
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'renewal-shortens',
    description:
      'a renewal keeps the key only until the next one, so a failover that loses that one ends a confirmed grant',
    kind: 'lock',
    topology: 'replicas',
    acks: REPLICA_COUNT,
    // This lease is long enough that every holder renews while the replicas are cut off, and still considers
    // the lock held well after the failover.
    watchdogMs: 4_000,
    edits: [
      {
        file: 'lease/hold/watchdog.ts',
        from: `Math.min(ttlMs, maxValidityMs) / 3`,
        to: `Math.min(ttlMs, maxValidityMs, 750) / 3`,
      },
      {
        file: 'stores/redis/lua/lock/renew.lua',
        from: `redis.call('pexpire', lock, ARGV[1])`,
        to: `redis.call('pexpire', lock, 500)`,
      },
    ],
    // `undefined` adds a pause between faults. Without it, each fault would begin right after a grant, before
    // the holder had renewed its lease.
    faults: [undefined, REPLICAS_FAULTS.cutReplicas],
    profile: RENEWED_HOLDS,
    detectedBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'wait-for-one',
    description: 'grants wait for one replica, whatever `acks` requires',
    kind: 'lock',
    topology: 'sentinel',
    acks: REPLICA_COUNT,
    edits: [
      {
        file: 'stores/redis/replication.ts',
        from: `undefined : { acks, timeoutMs,`,
        to: `undefined : { acks: Math.min(acks, 1), timeoutMs,`,
      },
    ],
    faults: [SENTINEL_FAULTS.plannedFailover],
    profile: { ...LONG_HOLDS, fixedLeaseRate: 1 },
    detectedBy: ['overlap', 'server'],
  },
  {
    name: 'demotion-confirms',
    description: 'a WAIT that fails because the primary was demoted is treated as if there were no replicas',
    kind: 'lock',
    topology: 'replicas',
    acks: 'any',
    edits: [
      {
        file: 'stores/redis/clients/errors.ts',
        from: `kind !== 'refused' ||`,
        to: `kind.length > 0 ||`,
      },
    ],
    faults: [REPLICAS_FAULTS.demotePrimary],
    profile: { ...LONG_HOLDS, fixedLeaseRate: 1 },
    detectedBy: ['overlap', 'confirmed'],
  },
  {
    name: 'copies-counted',
    description: 'grants wait for replicas that are in a full sync and cannot acknowledge',
    kind: 'lock',
    topology: 'replicas',
    edits: [
      {
        file: 'engine/replicas.ts',
        from: `const online = lines.filter(([, line]) => /\\bstate=online\\b/.test(line))`,
        to: `const online = lines`,
      },
    ],
    faults: [REPLICAS_FAULTS.fullSync],
    profile: MIXED_PROFILE,
    detectedBy: ['regrant'],
  },
  {
    name: 'slots-mixed',
    description: 'renewals for several hash slots are sent in one script',
    kind: 'multi',
    topology: 'cluster',
    edits: [
      {
        file: 'lease/hold/watchdog.ts',
        from: `this.#commands.engine.batchKey(name)`,
        to: `''`,
      },
      // The engine would otherwise split the batch again.
      {
        file: 'stores/redis/handlers/split.ts',
        from: `return sharesBatchKey() ? sendCombined() : sendSeparately()`,
        to: `return sendCombined()`,
      },
      // Make the watchdog renew all holds in one batch, regardless of when they were acquired.
      {
        file: 'lease/hold/watchdog.ts',
        from: `const LOOKAHEAD_FRACTION = 0.1`,
        to: `const LOOKAHEAD_FRACTION = 1`,
      },
    ],
    faults: [],
    profile: { longHoldRate: 1, singleAttemptRate: 0, fixedLeaseRate: 0, pauseMs: 10 },
    detectedBy: ['kept'],
  },
  {
    name: 'red-minority',
    description: 'two of five servers are enough for a red lock',
    kind: 'red',
    topology: 'masters',
    edits: [
      {
        file: 'locks/red-lock.ts',
        from: `quorum: Math.floor(members.length / 2) + 1,`,
        to: `quorum: Math.floor(members.length / 2),`,
      },
    ],
    faults: [MASTERS_FAULTS.stopTwo],
    profile: MIXED_PROFILE,
    detectedBy: ['overlap'],
  },
]
