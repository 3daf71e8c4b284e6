/** Mutants that show only on several Redis servers: with replicas, in a cluster, or in a red lock. */
import { MASTERS_FAULTS } from './faults-masters.js'
import { REPLICAS_FAULTS } from './faults-replicas.js'
import { SENTINEL_FAULTS } from './faults-sentinel.js'
import { GREEDY, RENEWING, USUAL } from './manners.js'
import type { Mutant } from './mutants.js'
import { REPLICAS } from './shape.js'

export const DEPLOYMENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'no-wait',
    what: 'grants wait for no replica',
    kind: 'lock',
    shape: 'replicas',
    acks: REPLICAS,
    edits: [
      {
        file: 'stores/redis/replication.ts',
        from: `return acks === 0 ? undefined :`,
        to: `return acks >= 0 ? undefined :`,
      },
    ],
    faults: [REPLICAS_FAULTS.cutReplicas],
    manners: { ...GREEDY, leased: 1 },
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'renewal-shortens',
    what: 'a renewal keeps the key only until the next one, so a failover that loses that one ends a confirmed grant',
    kind: 'lock',
    shape: 'replicas',
    acks: REPLICAS,
    // The deadline is long after the failover, and every holder renews during it.
    watchdogMs: 4_000,
    edits: [
      { file: 'lease/hold/watchdog.ts', from: `this.#periodMs = timeoutMs / 3`, to: `this.#periodMs = 250` },
      {
        file: 'stores/redis/lua/lock/renew.lua',
        from: `redis.call('pexpire', lock, ARGV[1])`,
        to: `redis.call('pexpire', lock, 500)`,
      },
    ],
    // Without a pause, each fault would begin right after a grant, before its first renewal.
    faults: [undefined, REPLICAS_FAULTS.cutReplicas],
    manners: RENEWING,
    caughtBy: ['overlap', 'server', 'theft'],
  },
  {
    name: 'wait-for-one',
    what: 'grants wait for one replica, whatever `acks` requires',
    kind: 'lock',
    shape: 'sentinel',
    acks: REPLICAS,
    edits: [
      {
        file: 'stores/redis/replication.ts',
        from: `undefined : { acks, timeoutMs,`,
        to: `undefined : { acks: Math.min(acks, 1), timeoutMs,`,
      },
    ],
    faults: [SENTINEL_FAULTS.switchOver],
    manners: { ...GREEDY, leased: 1 },
    caughtBy: ['overlap', 'server'],
  },
  {
    name: 'demotion-confirms',
    what: 'a WAIT that fails because the primary was demoted is treated as if there were no replicas',
    kind: 'lock',
    shape: 'replicas',
    acks: 'any',
    edits: [
      {
        file: 'stores/redis/clients/errors.ts',
        from: `kind !== 'refused' ||`,
        to: `kind.length > 0 ||`,
      },
    ],
    faults: [REPLICAS_FAULTS.demotePrimary],
    manners: { ...GREEDY, leased: 1 },
    caughtBy: ['overlap', 'confirmed'],
  },
  {
    name: 'copies-counted',
    what: 'grants wait for replicas that are in a full sync and cannot acknowledge',
    kind: 'lock',
    shape: 'replicas',
    edits: [
      {
        file: 'engine/replicas.ts',
        from: `const online = lines.filter(([, line]) => /\\bstate=online\\b/.test(line))`,
        to: `const online = lines`,
      },
    ],
    faults: [REPLICAS_FAULTS.copyData],
    manners: USUAL,
    caughtBy: ['regrant'],
  },
  {
    name: 'slots-mixed',
    what: 'renewals for several hash slots are sent in one script',
    kind: 'multi',
    shape: 'cluster',
    edits: [
      {
        file: 'lease/hold/watchdog.ts',
        from: `this.#commands.engine.batchKey(name)`,
        to: `''`,
      },
      // Renew all holds together, whenever each of them was acquired.
      { file: 'lease/hold/watchdog.ts', from: `const AHEAD = 0.1`, to: `const AHEAD = 1` },
    ],
    faults: [],
    manners: { greed: 1, haste: 0, leased: 0, restMs: 10 },
    caughtBy: ['kept'],
  },
  {
    name: 'red-minority',
    what: 'two of five servers are enough for a red lock',
    kind: 'red',
    shape: 'masters',
    edits: [
      {
        file: 'locks/red-lock.ts',
        from: `quorum: Math.floor(members.length / 2) + 1,`,
        to: `quorum: Math.floor(members.length / 2),`,
      },
    ],
    faults: [MASTERS_FAULTS.stopTwo],
    manners: USUAL,
    caughtBy: ['overlap'],
  },
]
