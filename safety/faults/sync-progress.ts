/** Follows a full sync in a primary's `INFO replication`, to tell when the library may wait for the replicas. */
import { READING_TTL_MS } from '../checks/lost-locks.ts'
import type { Replication } from '../worker/protocol.ts'

/** A process waits for 4 s for a replica that is online but has confirmed nothing, from its first reading of that. */
const MAX_LOADING_WAIT_MS = 4_000 + READING_TTL_MS
const ONLINE_REPLICA = /^slave\d+:.*\bport=(\d+),state=online,offset=(\d+)/gm

export interface AckRule {
  readonly acks: Replication['acks']
  readonly hasWitness: boolean
}

export class SyncProgress {
  /** How many replicas have their snapshot, and the writes that were made until they had loaded it. */
  caughtUp = 0
  /** Whether a write may have to wait for a replica that has not caught up. */
  delaysWrites = false
  readonly #rule: AckRule
  /** For each replica that has loaded its snapshot, the primary's offset at that time. */
  readonly #targetByPort = new Map<string, number>()
  #hasObserved = false
  #loadingSince = Infinity

  constructor(rule: AckRule) {
    this.#rule = rule
  }

  observe(info: string, at: number): void {
    const primaryOffset = Number(/^master_repl_offset:(\d+)/m.exec(info)?.[1])
    const online = [...info.matchAll(ONLINE_REPLICA)].map(([, port = '', offset]) => ({
      port,
      offset: Number(offset),
    }))
    const inSync = online.filter(({ offset }) => offset > 0)
    // A replica that is in sync from the start takes no part in the full sync.
    const newTarget = this.#hasObserved ? primaryOffset : 0
    this.#hasObserved = true
    this.caughtUp = inSync.filter(
      ({ port, offset }) => offset >= this.#targetByPort.getOrInsert(port, newTarget),
    ).length
    const loading = online.length - inSync.length
    this.#loadingSince = loading > 0 ? Math.min(this.#loadingSince, at) : Infinity
    const recentlyLoading = at - this.#loadingSince <= MAX_LOADING_WAIT_MS ? loading : 0
    this.delaysWrites = this.#requiredAcks(inSync.length, recentlyLoading) > this.caughtUp
  }

  #requiredAcks(inSync: number, loading: number): number {
    const { acks, hasWitness } = this.#rule
    if (typeof acks === 'number') return acks
    if (acks === 'all') return inSync + loading
    const replicas = inSync > 0 ? inSync : loading
    return hasWitness ? replicas : Math.ceil(replicas / 2)
  }
}
