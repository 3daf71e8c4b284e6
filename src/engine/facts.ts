/** What an engine finds out about its servers and its client: facts, without judgement. */

/** An object whose rights can be looked at, by the name of its factory; `redisGuard` is the class, `identity` what a process tells of itself, and `locks` a look at all. */
export type ObjectKind =
  | 'lock'
  | 'fairLock'
  | 'fencedLock'
  | 'spinLock'
  | 'readWriteLock'
  | 'mutex'
  | 'multiLock'
  | 'redLock'
  | 'semaphore'
  | 'permitSemaphore'
  | 'countDownLatch'
  | 'watch'
  | 'redisGuard'
  | 'identity'
  | 'locks'

const KINDS: Readonly<Record<ObjectKind, true>> = {
  lock: true,
  fairLock: true,
  fencedLock: true,
  spinLock: true,
  readWriteLock: true,
  mutex: true,
  multiLock: true,
  redLock: true,
  semaphore: true,
  permitSemaphore: true,
  countDownLatch: true,
  watch: true,
  redisGuard: true,
  identity: true,
  locks: true,
}

/** All of them. */
export const OBJECT_KINDS = Object.keys(KINDS) as readonly ObjectKind[]

/** An answer, or why there is none. */
export type Asked<T> = { readonly value: T } | { readonly why: string }

/** What is to be found out. */
export interface ExaminationOrder {
  readonly objects: readonly ObjectKind[]
  /** The n-th full name under which rights are tried. No two are alike, and nobody uses them. */
  readonly nameOf: (n: number) => string
  /** How long each question may take. */
  readonly limitMs: number
}

/** What a setting of the client does to work under locks. */
export type ClientHurt =
  | 'offline-queue'
  | 'no-timeout'
  | 'endless-retries'
  | 'key-prefix'
  | 'no-reconnect'
  | 'no-resubscribe'
  | 'untold'

/** A setting of the client that hurts, in the words of its library. */
export interface ClientSetting {
  readonly hurt: ClientHurt
  /** The current setting, e.g. `enableOfflineQueue: true`. */
  readonly setting: string
  /** The recommended setting. */
  readonly better: string
}

/** What a user lacks for one kind of object. */
export interface Lacking {
  readonly object: ObjectKind
  readonly commands: readonly string[]
  /** The keys, as patterns for an ACL rule without `~`. */
  readonly keys: readonly string[]
  /** The channels, as patterns for an ACL rule without `&`. */
  readonly channels: readonly string[]
}

/** A server's clock against ours. */
export interface ClockReading {
  /** How far the server is ahead. */
  readonly offsetMs: number
  /** Half of the time that the question took: the offset may be wrong by so much. */
  readonly uncertaintyMs: number
}

/** Lines of `name:value`. */
export type Fields = ReadonlyMap<string, string>

/** A replica, asked by itself. */
export interface ReplicaFacts {
  readonly address: string
  readonly clock: Asked<ClockReading>
  /** `replica-priority`. Sentinels never choose one with 0. */
  readonly priority: Asked<number>
}

/** A primary, or the only server. */
export interface PrimaryFacts {
  readonly address: string
  /** INFO. */
  readonly info: Asked<Fields>
  /** What CONFIG GET says of a setting. */
  readonly settings: ReadonlyMap<string, Asked<string>>
  readonly clock: Asked<ClockReading>
  /** Which of the commands that are needed the server does not have, with the objects that need them. */
  readonly missing: Asked<ReadonlyMap<string, readonly ObjectKind[]>>
  /** Who the client is there, if that is told. */
  readonly user: string | undefined
  /** Whether scripts may be run. */
  readonly scripts: Asked<true>
  /** Whether the client may change to its database. */
  readonly database: Asked<true>
  /** Empty where nothing is lacking. */
  readonly lacking: Asked<readonly Lacking[]>
  /** The error with which the server refuses all writes, such as OOM. It is tried only if INFO is refused. */
  readonly writeRefusal?: string | undefined
  readonly wait: Asked<true>
  /** Whether the servers can tell messages by slot: PUBSUB SHARDNUMSUB. */
  readonly sharded: Asked<boolean>
  /** CLUSTER INFO, in a cluster. */
  readonly cluster: Asked<Fields>
  readonly replicas: readonly ReplicaFacts[]
}

/** A server that does not answer, or does not serve. */
export interface SilentServer {
  readonly address: string
  readonly down: string
}

/** What was found out. */
export interface Examination {
  /** The client's library. */
  readonly client: string
  readonly cluster: boolean
  readonly settings: readonly ClientSetting[]
  readonly shardedPubSub: 'auto' | 'on' | 'off'
  /** Whether a subscriber could listen; undefined: there is none. */
  readonly subscriber: Asked<true> | undefined
  /** How many servers answered behind a single address that does not enforce hash slots; undefined if not several. */
  readonly proxiedShards?: number | undefined
  readonly primaries: readonly (PrimaryFacts | SilentServer)[]
}

/** What a statement does with the table of locks. */
export type TableRight = 'SELECT' | 'INSERT' | 'UPDATE' | 'DELETE'

/** How a database keeps the table of locks. */
export interface TableStorage {
  /** `logged` or `unlogged` on PostgreSQL, the engine elsewhere. */
  readonly kind: string
  readonly bytes: number
  /** The number of rows, as the database estimates it. */
  readonly rows: number
  /** The columns that an INSERT must set: NOT NULL, without a default or a trigger that could supply a value. */
  readonly requiredColumns: readonly string[]
  /** PostgreSQL: whether row-level security may hide or refuse rows for this user. */
  readonly rowSecurity: boolean
}

/** The table of locks. */
export interface TableFacts {
  /** With the schema, or on MySQL and MariaDB the database, that it is in. */
  readonly name: string
  /** Makes it. */
  readonly statement: string
  /** `later`: the first lock makes it. */
  readonly state: 'there' | 'later' | { readonly missing: string }
  /** What the user may not do there. */
  readonly lacking: readonly TableRight[]
  /** What the database says against the statements of locks; '': nothing, or they were not tried. */
  readonly unfit: string
  /** How the table is stored; undefined if it does not exist. */
  readonly storage: Asked<TableStorage> | undefined
  /** Tables of the same name in other schemas. Empty if the option `table` names a schema. */
  readonly namesakes: readonly string[]
  /** The pool's connection hooks, which Holdfast does not run. Empty if the option `table` names a schema. */
  readonly skippedHooks: readonly string[]
}

/** Other servers that take over what this one writes. */
export interface FollowerFacts {
  readonly count: number
  /** How many of them may be waited for, as far as the user is told. */
  readonly inStep: number
}

/** Who a server is. */
export interface ServerIdentity {
  /** Another one for each server. */
  readonly server: string
  /** An id that is equal for servers with copies of the same data; empty if it is unknown. */
  readonly data: string
}

/** A database that keeps the locks. */
export interface DatabaseFacts {
  readonly address: string
  readonly dialect: 'postgres' | 'mysql'
  /** With its version. */
  readonly product: string
  readonly database: string
  readonly user: string
  readonly identity: Asked<ServerIdentity>
  readonly clock: Asked<ClockReading>
  /** Settings and state by the server's names for them, in small letters. */
  readonly settings: Asked<Fields>
  /** The server whose writes it takes over; '': it takes over none, or does not say whose. */
  readonly follows: Asked<string>
  readonly followers: Asked<FollowerFacts>
  readonly table: Asked<TableFacts>
  readonly oldestTransactionMs: Asked<number>
  /** Whether a message to ourselves arrives; undefined: nobody listens, or the database has no messages. */
  readonly heard: Asked<boolean> | undefined
  /** Somebody else than the client listens, over a pool of the user's. */
  readonly ownSubscriber: boolean
}

/** What was found out about a database. */
export interface DatabaseExamination {
  readonly database: DatabaseFacts | SilentServer
}

/** The root node of the locks: why its children cannot be listed, or those of them that need attention. */
export type EnsemblePath =
  | 'missing'
  | 'unreadable'
  | 'too-large'
  | {
      /** Nodes that are not locks. */
      readonly foreign: readonly string[]
      /** Nodes whose ACL excludes this user. */
      readonly shut: readonly string[]
    }

/** Why the doctor's trial lock failed. */
export interface TrialFailure {
  readonly kind: 'acl' | 'quota' | 'other'
  /** Where it was tried: the root, or its closest existing ancestor. */
  readonly parent: string
  readonly why: string
}

/** What a session shows of a ZooKeeper. */
export interface EnsembleSession {
  /** The option `lockWatchdogTimeout`. */
  readonly wantedMs: number
  /** How long the servers let a session live without a word. */
  readonly givenMs: number
  /** How many servers there are that vote. */
  readonly members: Asked<number>
  readonly path: Asked<EnsemblePath>
  /** Undefined if the trial lock worked. */
  readonly trial: TrialFailure | undefined
}

/** A server of a ZooKeeper. */
export interface EnsembleServer {
  readonly address: string
  /** `rejecting`: it closes connections without a reply. */
  readonly state: 'serving' | 'no-quorum' | 'read-only' | 'rejecting'
  /** Whether its four-letter-word whitelist excludes `conf`. */
  readonly hidesSettings: boolean
  /** The server's version; undefined if it does not report one. */
  readonly version: string | undefined
  /** The unit of its times; undefined: it does not say so. */
  readonly tickMs: number | undefined
}

/** What was found out about a ZooKeeper. */
export interface EnsembleExamination {
  readonly ensemble: {
    /** The servers that the address names. */
    readonly servers: readonly (EnsembleServer | SilentServer)[]
    readonly session: Asked<EnsembleSession>
    readonly path: string
    /** The user that logs in; undefined without a login. */
    readonly user: string | undefined
  }
}

/** What was found out about the servers of an engine. */
export type AnyExamination = Examination | DatabaseExamination | EnsembleExamination
