/**
 * Observes the Redis replies on a worker's connections. It records the result of each WAIT command together
 * with the grants that the command covers. It also records the replica counts that primaries report, and what
 * witnesses say about replicas.
 */
import { rewritingTtl } from '../../src/stores/redis/replication/always-writing.ts'
import { lockRenew, mutexRenew } from '../../src/stores/redis/scripts.ts'
import type { Reply } from '../../test/support/proxy.ts'
import { WRITE_OFF_MS } from '../checks/causes.ts'
import type { CoordinatorEvent, Slots } from '../history/events.ts'
import { now } from '../history/journal.ts'
import {
  parseClusterContact,
  parseSentinelFields,
  parseSentinelReplicas,
  writesOffReplica,
  type SentinelFields,
} from './witness-replies.ts'

/**
 * Identifies one proxy. Each worker has a proxy for every server: `seat` is the worker's number, and `way` is
 * the index of the proxy among that worker's proxies.
 */
export interface ProxyId {
  readonly seat: number
  readonly way: number
}

/** Matches an owner or permit ID among the arguments of a script. */
const OWNER_PATTERN = /^(?:[0-9a-f-]{36}:\d+|[0-9a-f]{32})$/
/**
 * The maximum number of granted owner IDs that are kept for one connection until its next WAIT command.
 * Without a limit, the list would grow forever on a connection that never sends WAIT.
 */
const MAX_PENDING_OWNERS = 256
const ONLINE_REPLICA = /^slave\d+:.*\bstate=online\b/gm
const PROMPT_REPLICA = /^slave\d+:.*\bstate=online,offset=[1-9]\d*,lag=[0-2]\b/gm
/**
 * The digests and sources of the scripts that renew a multi-lock's members, which can happen before the caller has the
 * lease. A confirmed renewal confirms the grant too. An unconfirmed one only leaves the lease its old deadline.
 */
const MEMBER_RENEWALS: ReadonlySet<string | undefined> = new Set(
  [lockRenew, mutexRenew]
    .map(({ script }) => rewritingTtl({ script, keys: [], args: [] }).script)
    .flatMap(({ sha, source }) => [sha, source]),
)

interface Write {
  readonly owner: string
  readonly isRenewal: boolean
}

export class ReplicationObserver {
  readonly #proxyId: ProxyId
  readonly #record: (event: CoordinatorEvent) => void
  /** For each connection, the owners that were granted a lock since the connection's last WAIT command. */
  readonly #ownersAwaitingWait = new Map<number, readonly Write[]>()
  /**
   * For each connection, the owners whose WAIT has just timed out. If another script of their batch was resent after
   * NOSCRIPT, a second WAIT follows, and the replicas that it counts have their grants too.
   */
  readonly #ownersOfShortWait = new Map<number, readonly Write[]>()
  readonly #hasWitness: boolean
  /** This Sentinel's last reply to `SENTINEL MASTER`. */
  #primary: SentinelFields = {}

  /** A witness may write off a replica that the primary still lists, but never a prompt one. */
  constructor(proxy: ProxyId, record: (event: CoordinatorEvent) => void, hasWitness = false) {
    this.#hasWitness = hasWitness
    this.#proxyId = proxy
    this.#record = record
  }

  observe({ connection, request, value }: Reply): void {
    if (request === undefined) return
    const { name, argv } = request
    if (name === 'WAIT') this.#recordWait(connection, Number(argv[1]), value)
    else if (name.startsWith('EVAL') && isGrant(value)) this.#recordGrant(connection, argv)
    else if (name === 'INFO' && (argv[1] ?? 'replication') === 'replication')
      this.#recordReplicaCount(String(value))
    else if (name === 'SENTINEL' || name === 'CLUSTER') this.#observeWitness(argv[1]?.toUpperCase(), value)
  }

  #observeWitness(subcommand: string | undefined, value: Reply['value']): void {
    if (subcommand === 'MASTER') this.#primary = parseSentinelFields(value)
    if (subcommand === 'REPLICAS' && writesOffReplica(this.#primary, parseSentinelReplicas(value)))
      this.#recordWriteOff(now())
    const contact = subcommand === 'NODES' ? parseClusterContact(value) : undefined
    if (contact !== undefined) this.#recordWriteOff(contact.at, contact.slots)
  }

  #recordWriteOff(contactAt: number, slots?: Slots): void {
    this.#record({ is: 'write-off', ...this.#proxyId, stoppedBy: contactAt - WRITE_OFF_MS, slots })
  }

  #recordGrant(connection: number, argv: readonly string[]): void {
    const isRenewal = MEMBER_RENEWALS.has(argv[1])
    const owners = argv.filter((arg) => OWNER_PATTERN.test(arg)).map((owner) => ({ owner, isRenewal }))
    this.#ownersAwaitingWait.set(
      connection,
      [...(this.#ownersAwaitingWait.get(connection) ?? []), ...owners].slice(-MAX_PENDING_OWNERS),
    )
  }

  #recordWait(connection: number, requestedAcks: number, value: Reply['value']): void {
    const acks = typeof value === 'number' ? value : null
    const isEnough = acks !== null && acks >= requestedAcks
    const newOwners = this.#ownersAwaitingWait.get(connection) ?? []
    const writes = isEnough
      ? [...(this.#ownersOfShortWait.get(connection) ?? []), ...newOwners]
      : newOwners.filter(({ isRenewal }) => !isRenewal)
    const owners = writes.map(({ owner }) => owner)
    this.#ownersAwaitingWait.delete(connection)
    this.#ownersOfShortWait.set(connection, isEnough || acks === null ? [] : newOwners)
    if (owners.length === 0) return
    this.#record({ is: 'waited', ...this.#proxyId, owners, asked: requestedAcks, acks })
  }

  /**
   * Records a primary's replica count. Replicas in a full sync do not count, and replies from non-primaries are
   * ignored.
   */
  #recordReplicaCount(info: string): void {
    if (!info.includes('role:master')) return
    const syncedReplicaCount = info.match(this.#hasWitness ? PROMPT_REPLICA : ONLINE_REPLICA)?.length ?? 0
    this.#record({ is: 'replicas', ...this.#proxyId, inStep: syncedReplicaCount })
  }
}

/**
 * Whether a script's reply says that the lock was granted. Only grants are recorded. A refused attempt is not
 * followed by WAIT, so it would be matched with the WAIT command of a later grant. An attempt that joins the
 * waitlist wraps its reply in a further array.
 */
function isGrant(value: Reply['value']): boolean {
  return value === 1 || (Array.isArray(value) && isGrant(value[0] ?? null))
}
