/**
 * Observes the Redis replies on a worker's connections, and records WAIT results, the grants that they cover,
 * and replica counts.
 */
import type { Reply } from '../../test/support/proxy.js'
import type { CoordinatorEvent } from '../history/events.js'

/** Identifies a proxy by the worker's number (`seat`) and the proxy's index (`way`). */
export interface ProxyId {
  readonly seat: number
  readonly way: number
}

/** Matches an owner or permit ID among the arguments of a script. */
const OWNER_PATTERN = /^(?:[0-9a-f-]{36}:\d+|[0-9a-f]{32})$/
/** Limits the owners remembered for a connection that never sends WAIT. */
const MAX_PENDING_OWNERS = 256

export class ReplicationObserver {
  readonly #proxy: ProxyId
  readonly #record: (event: CoordinatorEvent) => void
  /** For each connection, the granted owners that no WAIT has covered yet. */
  readonly #owners = new Map<number, readonly string[]>()

  constructor(proxy: ProxyId, record: (event: CoordinatorEvent) => void) {
    this.#proxy = proxy
    this.#record = record
  }

  observe({ connection, request, value }: Reply): void {
    if (request === undefined) return
    const { name, argv } = request
    if (name === 'WAIT') this.#recordWait(connection, Number(argv[1]), value)
    else if (name.startsWith('EVAL') && isGrant(value)) this.#recordGrant(connection, argv)
    else if (name === 'INFO' && argv[1] === 'replication') this.#recordReplicaCount(String(value))
  }

  #recordGrant(connection: number, argv: readonly string[]): void {
    const owners = argv.filter((arg) => OWNER_PATTERN.test(arg))
    this.#owners.set(
      connection,
      [...(this.#owners.get(connection) ?? []), ...owners].slice(-MAX_PENDING_OWNERS),
    )
  }

  #recordWait(connection: number, asked: number, value: Reply['value']): void {
    const owners = this.#owners.get(connection) ?? []
    this.#owners.delete(connection)
    if (owners.length === 0) return
    const acks = typeof value === 'number' ? value : null
    this.#record({ is: 'waited', ...this.#proxy, owners, asked, acks })
  }

  /**
   * Records a primary's replica count. Replicas in a full sync do not count, and replies from non-primaries are
   * ignored.
   */
  #recordReplicaCount(info: string): void {
    if (!info.includes('role:master')) return
    const inStep = info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0
    this.#record({ is: 'replicas', ...this.#proxy, inStep })
  }
}

/** Whether a script granted the lock. A busy reply is not followed by WAIT, and its owner may be granted later. */
function isGrant(value: Reply['value']): boolean {
  return value === 1 || (Array.isArray(value) && value[0] === 1)
}
