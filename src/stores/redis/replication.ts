import type { Clock } from '../../util/clock.js'
import { listedReplicas } from '../../engine/replicas.js'
import { PortError, type ClientPort, type Demand } from './clients/adapter.js'
import { fieldsIn } from './clients/replies.js'
import { withReplyTimeout } from './errors.js'

/** How many replicas must have a grant before it counts. */
export interface ReplicationConfig {
  readonly acks: number | 'any' | 'majority' | 'all'
  /** How long WAIT waits for them. */
  readonly timeoutMs: number
  /** The user asked for it: where WAIT cannot be had, nothing is granted. */
  readonly explicit: boolean
}

interface ReplicaCount {
  readonly replicas: number
  readonly freshUntilMs: number
}

/** How long a count of replicas is believed: one that joins may take over soon, and must have the grants from then on. */
const COUNT_TTL_MS = 1_000
/** How long that is believed where nobody may ask: each question stands in the server's log. */
const REFUSED_COUNT_TTL_MS = 60_000

const REPLICA_MESSAGE =
  'The server is a replica (READONLY): nothing is granted until the client is connected to the primary'

/** Knows how many replicas each primary has, and so how many must confirm a grant. */
export class ReplicaTracker {
  readonly config: ReplicationConfig
  readonly #adapter: ClientPort
  readonly #clock: Clock
  readonly #commandTimeoutMs: number
  readonly #counts = new Map<string, ReplicaCount>()
  readonly #refreshing = new Map<string, Promise<void>>()
  /** A server has answered as a replica. Grants use another connection, so they wait until the client's is checked. */
  #mayBeReplica = false

  /** `patienceMs`: how long a connection may be silent besides the time of WAIT. */
  constructor(
    adapter: ClientPort,
    { config: setting, clock, patienceMs }: { config: ReplicationConfig; clock: Clock; patienceMs: number },
  ) {
    this.config = setting
    this.#adapter = adapter
    this.#clock = clock
    this.#commandTimeoutMs = patienceMs
  }

  /** Whether it is known, and no older than a moment, that a grant on this key has nobody to wait for. Asked for each grant. */
  needsNoAcks(key: string): boolean {
    const { acks } = this.config
    if (typeof acks === 'number') return acks === 0
    const count = this.#counts.get(this.#adapter.primaryOf(key))
    return (
      count !== undefined &&
      requiredAcks(acks, count.replicas) === 0 &&
      this.#clock.now() < count.freshUntilMs
    )
  }

  /** What a grant on this key has to wait for; `undefined`: nothing; `'unknown'`: {@link refresh} first. */
  requirementFor(key: string): Demand | undefined | 'unknown' {
    const demand = this.#requirementByCount(key)
    // A grant that waits for nobody uses the client's connection, where a replica refuses it.
    return this.#mayBeReplica && demand !== undefined ? 'unknown' : demand
  }

  #requirementByCount(key: string): Demand | undefined | 'unknown' {
    const { acks } = this.config
    if (typeof acks === 'number') return this.#toRequirement(acks)
    const count = this.#counts.get(this.#adapter.primaryOf(key))
    return count === undefined ? 'unknown' : this.#toRequirement(requiredAcks(acks, count.replicas))
  }

  /** Whether what is known may be out of date, so that it has to be asked beside the grant that goes by it. */
  isStale(key: string): boolean {
    const { acks } = this.config
    const isFixed = typeof acks === 'number'
    // A fixed number needs no count, but the role must be checked: grants that wait use another connection than
    // releases, and a demoted server that lags answers a release with "gone" instead of READONLY.
    if (isFixed && (acks === 0 || this.#adapter.cluster)) return false
    const count = this.#counts.get(this.#adapter.primaryOf(key))
    return count === undefined ? isFixed : this.#clock.now() >= count.freshUntilMs
  }

  /** Asks the primary of a key how many replicas it has. Rejects with {@link PortError} only. */
  refresh(key: string): Promise<void> {
    const primary = this.#adapter.primaryOf(key)
    const refreshing =
      this.#refreshing.get(primary) ??
      this.#readReplicaCount(key, primary).finally(() => {
        this.#refreshing.delete(primary)
      })
    this.#refreshing.set(primary, refreshing)
    return refreshing
  }

  /** The count was wrong, or the replicas are in trouble: it is asked for anew. */
  invalidate(key: string): void {
    this.#counts.delete(this.#adapter.primaryOf(key))
  }

  /** Records a sign that the client's server is a replica. In a cluster the client follows the new primary itself. */
  suspectReplica(): void {
    this.#mayBeReplica = !this.#adapter.cluster
  }

  /** Whether the client's server reports right now that it is a replica. Not for clusters. Never rejects. */
  isOnReplica(): Promise<boolean> {
    return this.refresh('').then(
      () => false,
      (error: unknown) => error instanceof PortError && error.message === REPLICA_MESSAGE,
    )
  }

  async #readReplicaCount(key: string, primary: string): Promise<void> {
    let replicas = 0
    let ttlMs = COUNT_TTL_MS
    try {
      const info = fieldsIn(
        await withReplyTimeout(this.#commandTimeoutMs, this.#adapter.ask(['INFO', 'replication'], key)),
      )
      // Demoted a moment ago: how many follow it says nothing of the one that writes now, maybe at the same address.
      if (info.get('role') === 'slave') {
        this.invalidate(key)
        this.suspectReplica()
        this.#adapter.onReadonly()
        throw new PortError(REPLICA_MESSAGE, { kind: 'unavailable', outcome: 'not-applied' })
      }
      replicas = listedReplicas(info).online
    } catch (error) {
      // Where servers are rented, INFO may not be allowed, and their replicas are the landlord's affair.
      const needsCount = this.config.explicit && typeof this.config.acks !== 'number'
      if (!(error instanceof PortError) || error.kind !== 'refused' || needsCount) throw error
      ttlMs = REFUSED_COUNT_TTL_MS
    }
    this.#mayBeReplica = false
    this.#counts.set(primary, { replicas, freshUntilMs: this.#clock.now() + ttlMs })
  }

  #toRequirement(acks: number): Demand | undefined {
    const { timeoutMs } = this.config
    return acks === 0 ? undefined : { acks, timeoutMs, limitMs: timeoutMs + this.#commandTimeoutMs }
  }
}

function requiredAcks(acks: 'any' | 'majority' | 'all', replicas: number): number {
  switch (acks) {
    case 'all':
      return replicas
    case 'majority':
      // With the primary, this many replicas are a majority of all servers.
      return Math.floor((replicas + 1) / 2)
    case 'any':
      return Math.min(1, replicas)
  }
}
