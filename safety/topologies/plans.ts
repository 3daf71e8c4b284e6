/** The test plan for each topology: how to start it, and which faults, clients and locks to use. */
import { setTimeout as sleep } from 'node:timers/promises'
import { NETWORK_FAULTS, COMMAND_FAULTS, REDIS_NETWORK_FAULTS, WORKER_FAULTS } from '../faults/common.ts'
import { CLUSTER_FAULTS, isolateClusterPrimary } from '../faults/cluster.ts'
import { DATABASE_FAULTS, NOTIFICATION_FAULTS } from '../faults/databases.ts'
import { DATA_LOSS_FAULTS } from '../faults/data-loss.ts'
import { MASTERS_FAULTS } from '../faults/masters.ts'
import { REPLICAS_FAULTS } from '../faults/replicas.ts'
import { SENTINEL_FAULTS, isolateSentinelPrimary } from '../faults/sentinel.ts'
import { SINGLE_FAULTS } from '../faults/single.ts'
import { SQLITE_FAULTS, stopBetweenWrites } from '../faults/sqlite.ts'
import { STANDBY_FAULTS } from '../faults/standby.ts'
import { ZOOKEEPER_FAULTS } from '../faults/zookeeper.ts'
import {
  CLIENTS,
  BUILT_IN_ZOOKEEPER_CLIENT,
  SQLITE_CLIENTS,
  type ClientName,
  type Replication,
} from '../worker/protocol.ts'
import type { Fault } from '../faults/fault.ts'
import { REPLICA_COUNT, type DatabaseName, type TopologyName, type RecordEvent } from './topology.ts'
import { ClusterTopology } from './cluster.ts'
import { DatabaseTopology } from './database.ts'
import { MastersTopology } from './masters.ts'
import { ReplicasTopology } from './replicas.ts'
import { SentinelTopology } from './sentinel.ts'
import { SingleTopology } from './single.ts'
import { SqliteTopology } from './sqlite.ts'
import { StandbyTopology } from './standby.ts'
import { ZookeeperTopology } from './zookeeper.ts'
import { LOCK_KINDS, type LockKind } from '../workloads/lock-specs.ts'

export type AnyTopology =
  | SingleTopology
  | ReplicasTopology
  | SentinelTopology
  | ClusterTopology
  | MastersTopology
  | DatabaseTopology
  | StandbyTopology
  | SqliteTopology
  | ZookeeperTopology

/** The load and timeouts for a topology. */
export interface Tuning {
  readonly workerCount: number
  /** The longest random pause that a caller makes before it acquires its lock again. */
  readonly pauseMs: number
  /** How long the coordinator waits before it reads the state of all locks from the servers again. */
  readonly pollIntervalMs: number
  readonly commandTimeoutMs: number
  /**
   * The maximum time that a renewal may take to get its reply under normal conditions, without faults or
   * process stalls.
   */
  readonly renewalReplyMs: number
  /** The TTL of leases that the watchdog renews. */
  readonly watchdogMs: number
}

const REDIS_TUNING: Tuning = {
  workerCount: 5,
  pauseMs: 60,
  pollIntervalMs: 20,
  commandTimeoutMs: 800,
  renewalReplyMs: 150,
  watchdogMs: 1_000,
}
/** A lighter load for SQL databases, where each critical section waits for the disk several times. */
const SQL_TUNING: Tuning = {
  ...REDIS_TUNING,
  workerCount: 3,
  pauseMs: 3_000,
  pollIntervalMs: 100,
  commandTimeoutMs: 2_000,
  renewalReplyMs: 300,
}
/**
 * The load and timeouts for ZooKeeper. Leases are longer than on other stores, because the client disconnects
 * from a server that is silent for a sixth of the lease time. With a short lease, ordinary delays on a busy
 * machine would cause disconnects.
 */
const ZOOKEEPER_TUNING: Tuning = { ...SQL_TUNING, pauseMs: 500, watchdogMs: 3_000 }

/**
 * The faults that are injected with admin commands, for the Sentinel topology. `CLIENT KILL normal` is left
 * out, because it would also close the Sentinels' connections.
 */
const SENTINEL_COMMAND_FAULTS = {
  killSubscriberConnections: COMMAND_FAULTS.killSubscriberConnections,
  flushScripts: COMMAND_FAULTS.flushScripts,
  force: COMMAND_FAULTS.force,
}

/**
 * The faults that are injected with admin commands, for the topology of independent Redis servers. Forced
 * release is left out, because it works only on locks that are stored on a single server.
 */
const MASTERS_COMMAND_FAULTS = {
  killCommandConnections: COMMAND_FAULTS.killCommandConnections,
  killSubscriberConnections: COMMAND_FAULTS.killSubscriberConnections,
  flushScripts: COMMAND_FAULTS.flushScripts,
}

/**
 * The client libraries that can translate the addresses which servers advertise into proxy addresses. Other
 * clients would connect to the servers directly and avoid the network faults.
 */
const CLIENTS_WITH_ADDRESS_MAP: readonly ClientName[] = ['ioredis', 'node-redis']

export interface TopologyPlan {
  /** A short description for the report. */
  readonly description: string
  /** Starts the servers. An undefined `replication` means the library's default. */
  open(replication: Replication | undefined, record: RecordEvent): Promise<AnyTopology>
  /** The number of Redis replicas of each primary. */
  readonly replicas: number
  /** The faults that are specific to this topology. */
  readonly own: Readonly<Record<string, Fault>>
  /** The faults that other topologies also use. */
  readonly shared: Readonly<Record<string, Fault>>
  /**
   * The faults to inject in a quick run (`--short`). If omitted, `faultsOf` in `runner/trials.ts` chooses a
   * default set.
   */
  readonly short?: readonly Fault[]
  /** Whether Sentinels or a cluster decide failovers, which then excuse almost nothing. @defaultValue false */
  readonly hasWitness?: boolean
  /** The clients, which are assigned to workers in rotation. */
  readonly clients: readonly ClientName[]
  readonly tuning: Tuning
  /** The kinds of lock that are not run on this topology. */
  readonly excludedKinds: readonly LockKind[]
  /** Whether the store supports semaphores without leases. @defaultValue true */
  readonly hasUnleasedPermits?: boolean
}

/** The faults that `--short` injects on SQL databases. */
const SHORT_RUN_SQL_FAULTS: readonly Fault[] = [
  ...[WORKER_FAULTS.killWorker, WORKER_FAULTS.stopWorker],
  ...[NETWORK_FAULTS.cutConnections, NETWORK_FAULTS.slowReplies, DATABASE_FAULTS.cutServerSide],
  ...[DATABASE_FAULTS.killServer, DATABASE_FAULTS.restartServer, DATABASE_FAULTS.stopServer],
  DATABASE_FAULTS.lostWriteReplies,
]

function databasePlan(
  name: DatabaseName,
  own: TopologyPlan['own'],
  clients: readonly ClientName[],
): TopologyPlan {
  return {
    description: 'one SQL server with default settings',
    open: () => DatabaseTopology.open(name),
    replicas: 0,
    own,
    shared: { ...WORKER_FAULTS, ...NETWORK_FAULTS, force: COMMAND_FAULTS.force },
    short: [
      ...SHORT_RUN_SQL_FAULTS,
      ...Object.values(own).filter((fault) => fault === NOTIFICATION_FAULTS.lostNotifications),
    ],
    clients,
    tuning: SQL_TUNING,
    excludedKinds: [],
  }
}

/** The faults that `--short` injects on ZooKeeper. */
const SHORT_RUN_ZOOKEEPER_FAULTS: readonly Fault[] = [
  ...[WORKER_FAULTS.killWorker, NETWORK_FAULTS.cutConnections],
  ...[ZOOKEEPER_FAULTS.killLeader, ZOOKEEPER_FAULTS.cutOffFollower, ZOOKEEPER_FAULTS.lostWriteReplies],
]

/** A lease must outlast a failover. Otherwise it would end before a lost renewal could matter. */
const WITNESSED_WATCHDOG_MS = 2_000
/** Workers learn of a returned replica within this time. A failover before that is a documented limit. */
const RECOUNT_MS = 1_500

/** Returns the faults and tuning of a topology with a witness. The short form leaves out the full sync. */
function witnessedPlan(
  faults: TopologyPlan['own'],
): Pick<TopologyPlan, 'own' | 'short' | 'tuning' | 'hasWitness'> {
  return {
    hasWitness: true,
    own: Object.fromEntries(Object.entries(faults).map(([key, fault]) => [key, withRecount(fault)])),
    short: Object.values(faults)
      .filter((fault) => fault.settle === undefined)
      .map(withRecount),
    tuning: { ...REDIS_TUNING, watchdogMs: WITNESSED_WATCHDOG_MS },
  }
}

/** Keeps the next fault away until the workers count every replica again. */
function withRecount(fault: Fault): Fault {
  return {
    ...fault,
    settle: async (context) => {
      await fault.settle?.(context)
      await sleep(RECOUNT_MS)
    },
  }
}

export const TOPOLOGY_PLANS: Readonly<Record<TopologyName, TopologyPlan>> = {
  single: {
    description: 'one server',
    open: () => SingleTopology.open(),
    replicas: 0,
    own: SINGLE_FAULTS,
    shared: { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...DATA_LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: CLIENTS,
    tuning: REDIS_TUNING,
    excludedKinds: [],
  },
  replicas: {
    description: 'a primary and two replicas; workers follow promotions',
    open: (replication) => ReplicasTopology.open(replication),
    replicas: REPLICA_COUNT,
    own: REPLICAS_FAULTS,
    shared: { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...DATA_LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: CLIENTS,
    tuning: REDIS_TUNING,
    excludedKinds: ['red'],
  },
  sentinel: {
    description:
      'three Sentinels, a primary and two replicas with `min-replicas-to-write 1` and `min-replicas-max-lag 2`',
    open: (replication, record) => SentinelTopology.open(replication, record),
    replicas: REPLICA_COUNT,
    ...witnessedPlan({ ...SENTINEL_FAULTS, isolatePrimary: isolateSentinelPrimary }),
    shared: { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...DATA_LOSS_FAULTS, ...SENTINEL_COMMAND_FAULTS },
    clients: CLIENTS_WITH_ADDRESS_MAP,
    excludedKinds: ['red'],
  },
  cluster: {
    description: 'a cluster of three primaries with a replica each',
    open: (replication) => ClusterTopology.open(replication),
    replicas: 1,
    ...witnessedPlan({ ...CLUSTER_FAULTS, isolatePrimary: isolateClusterPrimary }),
    shared: { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...DATA_LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: CLIENTS_WITH_ADDRESS_MAP,
    excludedKinds: ['red'],
  },
  masters: {
    description: 'five independent servers',
    open: () => MastersTopology.open(),
    replicas: 0,
    own: MASTERS_FAULTS,
    shared: { ...WORKER_FAULTS, ...REDIS_NETWORK_FAULTS, ...DATA_LOSS_FAULTS, ...MASTERS_COMMAND_FAULTS },
    clients: CLIENTS,
    tuning: REDIS_TUNING,
    excludedKinds: LOCK_KINDS.filter((kind) => kind !== 'red'),
  },
  postgres: databasePlan('postgres', { ...DATABASE_FAULTS, ...NOTIFICATION_FAULTS }, ['pg', 'postgres.js']),
  mariadb: databasePlan('mariadb', DATABASE_FAULTS, ['mysql2']),
  mysql: databasePlan('mysql', DATABASE_FAULTS, ['mysql2']),
  'postgres-standby': {
    description: 'a PostgreSQL primary and a synchronous standby; workers follow promotions',
    open: () => StandbyTopology.open(),
    replicas: 0,
    own: STANDBY_FAULTS,
    shared: { ...WORKER_FAULTS, ...NETWORK_FAULTS, ...DATABASE_FAULTS, force: COMMAND_FAULTS.force },
    short: [STANDBY_FAULTS.cancelledWaits, STANDBY_FAULTS.terminatedFailover, STANDBY_FAULTS.splitBrain],
    clients: ['pg', 'postgres.js'],
    tuning: { ...SQL_TUNING, pauseMs: 1_000 },
    excludedKinds: ['red'],
  },
  sqlite: {
    description: 'one SQLite file',
    open: () => SqliteTopology.open(),
    replicas: 0,
    own: SQLITE_FAULTS,
    shared: { ...WORKER_FAULTS, stopWorker: stopBetweenWrites, force: COMMAND_FAULTS.force },
    short: [stopBetweenWrites, WORKER_FAULTS.killWorker, ...Object.values(SQLITE_FAULTS)],
    clients: SQLITE_CLIENTS,
    tuning: { ...SQL_TUNING, workerCount: 4, pauseMs: 500 },
    excludedKinds: [],
  },
  zookeeper: {
    description: 'a ZooKeeper ensemble of three servers',
    open: () => ZookeeperTopology.open(),
    replicas: 0,
    own: ZOOKEEPER_FAULTS,
    shared: { ...WORKER_FAULTS, ...NETWORK_FAULTS, force: COMMAND_FAULTS.force },
    short: SHORT_RUN_ZOOKEEPER_FAULTS,
    clients: [BUILT_IN_ZOOKEEPER_CLIENT],
    tuning: ZOOKEEPER_TUNING,
    excludedKinds: ['mutex', 'spin', 'red'],
    hasUnleasedPermits: false,
  },
}
