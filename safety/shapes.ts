/** The shapes by name: how each is opened, which faults are made on it, and what takes turns there. */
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

/** How much is asked of the servers. */
export interface Pace {
  readonly workers: number
  /** The longest pause between two attempts of a caller. */
  readonly restMs: number
  /** How long the coordinator waits before it looks at all locks again. */
  readonly lookEveryMs: number
  readonly commandTimeoutMs: number
  /** See `Terms.renewalReplyMs`. */
  readonly renewalReplyMs: number
  /** The lease of a holder that has asked for none. */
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
/** Each turn waits for the disk several times. */
const SLOW: Pace = {
  ...QUICK,
  workers: 3,
  restMs: 3_000,
  lookEveryMs: 100,
  commandTimeoutMs: 2_000,
  renewalReplyMs: 300,
}
/** A server that is silent for a sixth of that is left, and the machine is busy. */
const MAJORITY: Pace = { ...SLOW, restMs: 500, watchdogMs: 3_000 }

/** By commands, but for those that would meet the servers' own links. */
const BROAD_FAULTS = {
  killSubscriberLinks: COMMAND_FAULTS.killSubscriberLinks,
  flushScripts: COMMAND_FAULTS.flushScripts,
  force: COMMAND_FAULTS.force,
}

/** By commands, but for force, which is made on what can be seen on one server. */
const LINKS_AND_SCRIPTS = {
  killCommandLinks: COMMAND_FAULTS.killCommandLinks,
  killSubscriberLinks: COMMAND_FAULTS.killSubscriberLinks,
  flushScripts: COMMAND_FAULTS.flushScripts,
}

/** The others would pass by the workers' proxies where servers tell them addresses. */
const WITH_ADDRESS_MAP: readonly ClientName[] = ['ioredis', 'node-redis']

export interface ShapePlan {
  /** In a few words, for the report. */
  readonly what: string
  /** `replication` undefined: as by default. */
  open(replication: Replication | undefined, tell: Tell): Promise<AnyShape>
  /** How many replicas of Redis each primary has. */
  readonly replicas: number
  /** Made nowhere else. */
  readonly own: Readonly<Record<string, Fault>>
  /** Made in other shapes, too. */
  readonly shared: Readonly<Record<string, Fault>>
  /** Those of the short form, where they are chosen one by one. */
  readonly short?: readonly Fault[]
  /** The workers have them in turn. */
  readonly clients: readonly ClientName[]
  readonly pace: Pace
  /** Kinds that have no sense there. */
  readonly without: readonly Kind[]
  /** Whether there are semaphores without owners. @defaultValue true */
  readonly bare?: boolean
}

/** Of workers, links, the server and its answers. */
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

/** Of workers, links and servers. */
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
    what: 'three servers of ZooKeeper',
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
