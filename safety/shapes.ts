/** The test plan for each topology: how to start it, and which faults, clients and locks to use. */
import { BYTE_FAULTS, COMMAND_FAULTS, LINK_FAULTS, WORKER_FAULTS } from './faults.js'
import { CLUSTER_FAULTS } from './faults-cluster.js'
import { DATABASE_FAULTS, MESSAGE_FAULTS } from './faults-databases.js'
import { LOSS_FAULTS } from './faults-losses.js'
import { MASTERS_FAULTS } from './faults-masters.js'
import { REPLICAS_FAULTS } from './faults-replicas.js'
import { SENTINEL_FAULTS } from './faults-sentinel.js'
import { SINGLE_FAULTS } from './faults-single.js'
import { STANDBY_FAULTS } from './faults-standby.js'
import { ZOOKEEPER_FAULTS } from './faults-zookeeper.js'
import { CLIENTS, OWN_CLIENT, type ClientName, type Replication } from './messages.js'
import type { Fault } from './scene.js'
import { REPLICAS, type DatabaseName, type ShapeName, type Tell } from './shape.js'
import { ClusterShape } from './shape-cluster.js'
import { DatabaseShape } from './shape-database.js'
import { MastersShape } from './shape-masters.js'
import { ReplicasShape } from './shape-replicas.js'
import { SentinelShape } from './shape-sentinel.js'
import { SingleShape } from './shape-single.js'
import { StandbyShape } from './shape-standby.js'
import { ZookeeperShape } from './shape-zookeeper.js'
import { KINDS, type Kind } from './things.js'

export type AnyShape =
  | SingleShape
  | ReplicasShape
  | SentinelShape
  | ClusterShape
  | MastersShape
  | DatabaseShape
  | StandbyShape
  | ZookeeperShape

/** The load and timeouts for a topology. */
export interface Pace {
  readonly workers: number
  /** The longest pause between two attempts of a caller. */
  readonly restMs: number
  /** The coordinator's pause between rounds of snapshots. */
  readonly lookEveryMs: number
  readonly commandTimeoutMs: number
  /** See `RunConfig.renewalReplyMs`. */
  readonly renewalReplyMs: number
  /** The TTL of leases that the watchdog renews. */
  readonly watchdogMs: number
}

const QUICK: Pace = {
  workers: 5,
  restMs: 60,
  lookEveryMs: 20,
  commandTimeoutMs: 800,
  renewalReplyMs: 150,
  watchdogMs: 1_000,
}
/** A lighter load for SQL databases, where each critical section waits for the disk several times. */
const SLOW: Pace = {
  ...QUICK,
  workers: 3,
  restMs: 3_000,
  lookEveryMs: 100,
  commandTimeoutMs: 2_000,
  renewalReplyMs: 300,
}
/**
 * ZooKeeper needs a longer TTL on a busy machine, because the client abandons a server that is silent for a
 * sixth of it.
 */
const MAJORITY: Pace = { ...SLOW, restMs: 500, watchdogMs: 3_000 }

/** The admin-command faults without `CLIENT KILL normal`, which would also close the Sentinels' connections. */
const BROAD_FAULTS = {
  killSubscriberLinks: COMMAND_FAULTS.killSubscriberLinks,
  flushScripts: COMMAND_FAULTS.flushScripts,
  force: COMMAND_FAULTS.force,
}

/** The admin-command faults without the forced release, which needs locks that live on one server. */
const LINKS_AND_SCRIPTS = {
  killCommandLinks: COMMAND_FAULTS.killCommandLinks,
  killSubscriberLinks: COMMAND_FAULTS.killSubscriberLinks,
  flushScripts: COMMAND_FAULTS.flushScripts,
}

/** The clients that can map advertised addresses to the proxies. Other clients would bypass them. */
const WITH_ADDRESS_MAP: readonly ClientName[] = ['ioredis', 'node-redis']

export interface ShapePlan {
  /** A short description for the report. */
  readonly what: string
  /** Starts the servers. An undefined `replication` means the library's default. */
  open(replication: Replication | undefined, tell: Tell): Promise<AnyShape>
  /** The number of Redis replicas of each primary. */
  readonly replicas: number
  /** The faults that are specific to this topology. */
  readonly own: Readonly<Record<string, Fault>>
  /** The faults that other topologies also use. */
  readonly shared: Readonly<Record<string, Fault>>
  /** The faults for `--short`, if the default selection does not fit. */
  readonly short?: readonly Fault[]
  /** The clients, which are assigned to workers in rotation. */
  readonly clients: readonly ClientName[]
  readonly pace: Pace
  /** The kinds of lock that are not run on this topology. */
  readonly without: readonly Kind[]
  /** Whether the store supports semaphores without leases. @defaultValue true */
  readonly bare?: boolean
}

/** The faults that `--short` injects on SQL databases. */
const SHORT_ON_DATABASES: readonly Fault[] = [
  ...[WORKER_FAULTS.killWorker, WORKER_FAULTS.stopWorker],
  ...[BYTE_FAULTS.cutLinks, BYTE_FAULTS.slowReplies, DATABASE_FAULTS.cutServerSide],
  ...[DATABASE_FAULTS.killServer, DATABASE_FAULTS.restartServer, DATABASE_FAULTS.stopServer],
  DATABASE_FAULTS.lostAnswers,
]

function databasePlan(name: DatabaseName, own: ShapePlan['own'], clients: readonly ClientName[]): ShapePlan {
  return {
    what: 'one SQL server with default settings',
    open: () => DatabaseShape.open(name),
    replicas: 0,
    own,
    shared: { ...WORKER_FAULTS, ...BYTE_FAULTS, force: COMMAND_FAULTS.force },
    short: [
      ...SHORT_ON_DATABASES,
      ...Object.values(own).filter((fault) => fault === MESSAGE_FAULTS.lostMessages),
    ],
    clients,
    pace: SLOW,
    without: [],
  }
}

/** The faults that `--short` injects on ZooKeeper. */
const SHORT_ON_ZOOKEEPER: readonly Fault[] = [
  ...[WORKER_FAULTS.killWorker, BYTE_FAULTS.cutLinks],
  ...[ZOOKEEPER_FAULTS.killLeader, ZOOKEEPER_FAULTS.cutOffFollower, ZOOKEEPER_FAULTS.lostAnswers],
]

export const SHAPE_PLANS: Readonly<Record<ShapeName, ShapePlan>> = {
  single: {
    what: 'one server',
    open: () => SingleShape.open(),
    replicas: 0,
    own: SINGLE_FAULTS,
    shared: { ...WORKER_FAULTS, ...LINK_FAULTS, ...LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: CLIENTS,
    pace: QUICK,
    without: [],
  },
  replicas: {
    what: 'a primary and two replicas; workers follow promotions',
    open: (replication) => ReplicasShape.open(replication),
    replicas: REPLICAS,
    own: REPLICAS_FAULTS,
    shared: { ...WORKER_FAULTS, ...LINK_FAULTS, ...LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: CLIENTS,
    pace: QUICK,
    without: ['red'],
  },
  sentinel: {
    what: 'three Sentinels, a primary and two replicas with `min-replicas-to-write 1` and `min-replicas-max-lag 2`',
    open: (replication, tell) => SentinelShape.open(replication, tell),
    replicas: REPLICAS,
    own: SENTINEL_FAULTS,
    shared: { ...WORKER_FAULTS, ...LINK_FAULTS, ...LOSS_FAULTS, ...BROAD_FAULTS },
    clients: WITH_ADDRESS_MAP,
    pace: QUICK,
    without: ['red'],
  },
  cluster: {
    what: 'a cluster of three primaries with a replica each',
    open: (replication) => ClusterShape.open(replication),
    replicas: 1,
    own: CLUSTER_FAULTS,
    shared: { ...WORKER_FAULTS, ...LINK_FAULTS, ...LOSS_FAULTS, ...COMMAND_FAULTS },
    clients: WITH_ADDRESS_MAP,
    pace: QUICK,
    without: ['red'],
  },
  masters: {
    what: 'five independent servers',
    open: () => MastersShape.open(),
    replicas: 0,
    own: MASTERS_FAULTS,
    shared: { ...WORKER_FAULTS, ...LINK_FAULTS, ...LOSS_FAULTS, ...LINKS_AND_SCRIPTS },
    clients: CLIENTS,
    pace: QUICK,
    without: KINDS.filter((kind) => kind !== 'red'),
  },
  postgres: databasePlan('postgres', { ...DATABASE_FAULTS, ...MESSAGE_FAULTS }, ['pg', 'postgres.js']),
  mariadb: databasePlan('mariadb', DATABASE_FAULTS, ['mysql2']),
  mysql: databasePlan('mysql', DATABASE_FAULTS, ['mysql2']),
  'postgres-standby': {
    what: 'a PostgreSQL primary and a synchronous standby; workers follow promotions',
    open: () => StandbyShape.open(),
    replicas: 0,
    own: STANDBY_FAULTS,
    shared: { ...WORKER_FAULTS, ...BYTE_FAULTS, ...DATABASE_FAULTS, force: COMMAND_FAULTS.force },
    short: [STANDBY_FAULTS.cancelledWaits, STANDBY_FAULTS.terminatedFailover, STANDBY_FAULTS.splitBrain],
    clients: ['pg', 'postgres.js'],
    pace: { ...SLOW, restMs: 1_000 },
    without: ['red'],
  },
  zookeeper: {
    what: 'a ZooKeeper ensemble of three servers',
    open: () => ZookeeperShape.open(),
    replicas: 0,
    own: ZOOKEEPER_FAULTS,
    shared: { ...WORKER_FAULTS, ...BYTE_FAULTS, force: COMMAND_FAULTS.force },
    short: SHORT_ON_ZOOKEEPER,
    clients: [OWN_CLIENT],
    pace: MAJORITY,
    without: ['mutex', 'spin', 'red'],
    bare: false,
  },
}
