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
export type ProbeResult<T> = { readonly value: T } | { readonly why: string }

/** What is to be found out. */
export interface FactsRequest {
  readonly objects: readonly ObjectKind[]
  /** The n-th full name under which rights are tried. No two are alike, and nobody uses them. */
  readonly probeName: (n: number) => string
  /** How long each question may take. */
  readonly timeoutMs: number
}

/** What a setting of the client does to work under locks. */
export type ClientProblem =
  | 'offline-queue'
  | 'no-timeout'
  | 'endless-retries'
  | 'key-prefix'
  | 'no-reconnect'
  | 'no-resubscribe'
  | 'untold'

/** A setting of the client that hurts, in the words of its library. */
export interface HarmfulClientSetting {
  readonly problem: ClientProblem
  /** The current setting, e.g. `enableOfflineQueue: true`. */
  readonly setting: string
  /** The recommended setting. */
  readonly recommended: string
}

/** What a user lacks for one kind of object. */
export interface MissingPermissions {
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
export type InfoFields = ReadonlyMap<string, string>

/** A replica, asked by itself. */
export interface ReplicaFacts {
  readonly address: string
  readonly clock: ProbeResult<ClockReading>
  /** `replica-priority`. Sentinels never choose one with 0. */
  readonly priority: ProbeResult<number>
}

/** A primary, or the only server. */
export interface PrimaryFacts {
  readonly address: string
  /** INFO. */
  readonly info: ProbeResult<InfoFields>
  /** What CONFIG GET says of a setting. */
  readonly settings: ReadonlyMap<string, ProbeResult<string>>
  readonly clock: ProbeResult<ClockReading>
  /** Which of the commands that are needed the server does not have, with the objects that need them. */
  readonly missingCommands: ProbeResult<ReadonlyMap<string, readonly ObjectKind[]>>
  /** Who the client is there, if that is told. */
  readonly user: string | undefined
  /** Whether scripts may be run. */
  readonly scripts: ProbeResult<true>
  /** Whether the client may change to its database. */
  readonly database: ProbeResult<true>
  /** Empty where nothing is lacking. */
  readonly missingPermissions: ProbeResult<readonly MissingPermissions[]>
  /** The error with which the server refuses all writes, such as OOM. It is tried only if INFO is refused. */
  readonly writeRefusal?: string | undefined
  readonly wait: ProbeResult<true>
  /** Whether the servers can tell messages by slot: PUBSUB SHARDNUMSUB. */
  readonly sharded: ProbeResult<boolean>
  /** CLUSTER INFO, in a cluster. */
  readonly cluster: ProbeResult<InfoFields>
  readonly replicas: readonly ReplicaFacts[]
}

/** A server that does not answer, or does not serve. */
export interface UnavailableServer {
  readonly address: string
  readonly down: string
}

/** What was found out. */
export interface RedisFacts {
  /** The client's library. */
  readonly client: string
  readonly cluster: boolean
  readonly settings: readonly HarmfulClientSetting[]
  readonly shardedPubSub: 'auto' | 'on' | 'off'
  /** Whether a subscriber could listen; undefined: there is none. */
  readonly subscriber: ProbeResult<true> | undefined
  /** How many servers answered behind a single address that does not enforce hash slots; undefined if not several. */
  readonly proxiedShards?: number | undefined
  readonly primaries: readonly (PrimaryFacts | UnavailableServer)[]
}

/** What a statement does with the table of locks. */
export type TablePrivilege = 'SELECT' | 'INSERT' | 'UPDATE' | 'DELETE'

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
  readonly createStatement: string
  /** `later`: the first lock makes it. */
  readonly state: 'exists' | 'creatable' | { readonly missing: string }
  /** What the user may not do there. */
  readonly missingPrivileges: readonly TablePrivilege[]
  /** What the database says against the statements of locks; '': nothing, or they were not tried. */
  readonly unusableReason: string
  /** How the table is stored; undefined if it does not exist. */
  readonly storage: ProbeResult<TableStorage> | undefined
  /** Tables of the same name in other schemas. Empty if the option `table` names a schema. */
  readonly sameNameTables: readonly string[]
  /** The pool's connection hooks, which Holdfast does not run. Empty if the option `table` names a schema. */
  readonly skippedHooks: readonly string[]
}

/** Other servers that take over what this one writes. */
export interface ReplicaCounts {
  readonly count: number
  /** How many of them may be waited for, as far as the user is told. */
  readonly synchronous: number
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
  readonly identity: ProbeResult<ServerIdentity>
  readonly clock: ProbeResult<ClockReading>
  /** Settings and state by the server's names for them, in small letters. */
  readonly settings: ProbeResult<InfoFields>
  /** The server whose writes it takes over; '': it takes over none, or does not say whose. */
  readonly replicaOf: ProbeResult<string>
  readonly replicas: ProbeResult<ReplicaCounts>
  readonly table: ProbeResult<TableFacts>
  readonly oldestTransactionMs: ProbeResult<number>
  /** Whether a message to ourselves arrives; undefined: nobody listens, or the database has no messages. */
  readonly notificationReceived: ProbeResult<boolean> | undefined
  /** Somebody else than the client listens, over a pool of the user's. */
  readonly separateSubscriber: boolean
}

/** What was found out about a database. */
export interface SqlFacts {
  readonly database: DatabaseFacts | UnavailableServer
}

/** The root node of the locks: why its children cannot be listed, or those of them that need attention. */
export type EnsemblePath =
  | 'missing'
  | 'unreadable'
  | 'too-large'
  | {
      /** Nodes that are not locks. */
      readonly unrelated: readonly string[]
      /** Nodes whose ACL excludes this user. */
      readonly denied: readonly string[]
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
  readonly requestedTimeoutMs: number
  /** How long the servers let a session live without a word. */
  readonly negotiatedTimeoutMs: number
  /** How many servers there are that vote. */
  readonly members: ProbeResult<number>
  readonly path: ProbeResult<EnsemblePath>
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
export interface ZooKeeperFacts {
  readonly ensemble: {
    /** The servers that the address names. */
    readonly servers: readonly (EnsembleServer | UnavailableServer)[]
    readonly session: ProbeResult<EnsembleSession>
    readonly path: string
    /** The user that logs in; undefined without a login. */
    readonly user: string | undefined
  }
}

/** What was found out about the servers of an engine. */
export type StoreFacts = RedisFacts | SqlFacts | ZooKeeperFacts
