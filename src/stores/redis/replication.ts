import type { Clock } from '../../util/clock.js'
import { listedReplicas } from '../../engine/replicas.js'
import { PortError, type ClientPort, type Demand } from './clients/adapter.js'
import { fieldsIn } from './clients/replies.js'
import { bounded } from './errors.js'

/** How many replicas must have a grant before it counts. */
export interface ReplicationSetting {
  readonly acks: number | 'any' | 'majority' | 'all'
  /** How long WAIT waits for them. */
  readonly timeoutMs: number
  /** The user asked for it: where WAIT cannot be had, nothing is granted. */
  readonly explicit: boolean
}

interface Known {
  readonly replicas: number
  readonly freshUntilMs: number
}

/** How long a count of replicas is believed: one that joins may take over soon, and must have the grants from then on. */
const FRESH_MS = 1_000
/** How long that is believed where nobody may ask: each question stands in the server's log. */
const REFUSED_MS = 60_000

const ON_REPLICA =
  'The server is a replica (READONLY): nothing is granted until the client is connected to the primary'

/** Knows how many replicas each primary has, and so how many must confirm a grant. */
export class Replication {
  readonly setting: ReplicationSetting
  readonly #port: ClientPort
  readonly #clock: Clock
  readonly #patienceMs: number
  readonly #known = new Map<string, Known>()
  readonly #asking = new Map<string, Promise<void>>()
  /** A server has answered as a replica. Grants use another connection, so they wait until the client's is checked. */
  #roleInDoubt = false

  /** `patienceMs`: how long a connection may be silent besides the time of WAIT. */
  constructor(
    port: ClientPort,
    { setting, clock, patienceMs }: { setting: ReplicationSetting; clock: Clock; patienceMs: number },
  ) {
    this.setting = setting
    this.#port = port
    this.#clock = clock
    this.#patienceMs = patienceMs
  }

  /** Whether it is known, and no older than a moment, that a grant on this key has nobody to wait for. Asked for each grant. */
  isAlone(key: string): boolean {
    const { acks } = this.setting
    if (typeof acks === 'number') return acks === 0
    const known = this.#known.get(this.#port.primaryOf(key))
    return known !== undefined && acksOf(acks, known.replicas) === 0 && this.#clock.now() < known.freshUntilMs
  }

  /** What a grant on this key has to wait for; `undefined`: nothing; `'unknown'`: {@link learn} first. */
  demand(key: string): Demand | undefined | 'unknown' {
    const demand = this.#demandByCount(key)
    // A grant that waits for nobody uses the client's connection, where a replica refuses it.
    return this.#roleInDoubt && demand !== undefined ? 'unknown' : demand
  }

  #demandByCount(key: string): Demand | undefined | 'unknown' {
    const { acks } = this.setting
    if (typeof acks === 'number') return this.#demandFor(acks)
    const known = this.#known.get(this.#port.primaryOf(key))
    return known === undefined ? 'unknown' : this.#demandFor(acksOf(acks, known.replicas))
  }

  /** Whether what is known may be out of date, so that it has to be asked beside the grant that goes by it. */
  isStale(key: string): boolean {
    const { acks } = this.setting
    const isFixed = typeof acks === 'number'
    // A fixed number needs no count, but the role must be checked: grants that wait use another connection than
    // releases, and a demoted server that lags answers a release with "gone" instead of READONLY.
    if (isFixed && (acks === 0 || this.#port.cluster)) return false
    const known = this.#known.get(this.#port.primaryOf(key))
    return known === undefined ? isFixed : this.#clock.now() >= known.freshUntilMs
  }

  /** Asks the primary of a key how many replicas it has. Rejects with {@link PortError} only. */
  learn(key: string): Promise<void> {
    const primary = this.#port.primaryOf(key)
    const asking =
      this.#asking.get(primary) ??
      this.#ask(key, primary).finally(() => {
        this.#asking.delete(primary)
      })
    this.#asking.set(primary, asking)
    return asking
  }

  /** The count was wrong, or the replicas are in trouble: it is asked for anew. */
  doubt(key: string): void {
    this.#known.delete(this.#port.primaryOf(key))
  }

  /** Records a sign that the client's server is a replica. In a cluster the client follows the new primary itself. */
  doubtRole(): void {
    this.#roleInDoubt = !this.#port.cluster
  }

  /** Whether the client's server reports right now that it is a replica. Not for clusters. Never rejects. */
  isOnReplica(): Promise<boolean> {
    return this.learn('').then(
      () => false,
      (error: unknown) => error instanceof PortError && error.message === ON_REPLICA,
    )
  }

  async #ask(key: string, primary: string): Promise<void> {
    let replicas = 0
    let freshMs = FRESH_MS
    try {
      const info = fieldsIn(await bounded(this.#patienceMs, this.#port.ask(['INFO', 'replication'], key)))
      // Demoted a moment ago: how many follow it says nothing of the one that writes now, maybe at the same address.
      if (info.get('role') === 'slave') {
        this.doubt(key)
        this.doubtRole()
        this.#port.onReadonly()
        throw new PortError(ON_REPLICA, { kind: 'unavailable', outcome: 'not-applied' })
      }
      replicas = listedReplicas(info).online
    } catch (error) {
      // Where servers are rented, INFO may not be allowed, and their replicas are the landlord's affair.
      const needsCount = this.setting.explicit && typeof this.setting.acks !== 'number'
      if (!(error instanceof PortError) || error.kind !== 'refused' || needsCount) throw error
      freshMs = REFUSED_MS
    }
    this.#roleInDoubt = false
    this.#known.set(primary, { replicas, freshUntilMs: this.#clock.now() + freshMs })
  }

  #demandFor(acks: number): Demand | undefined {
    const { timeoutMs } = this.setting
    return acks === 0 ? undefined : { acks, timeoutMs, limitMs: timeoutMs + this.#patienceMs }
  }
}

function acksOf(acks: 'any' | 'majority' | 'all', replicas: number): number {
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
