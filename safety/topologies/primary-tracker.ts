/**
 * Tracks the current primary from the roles that the servers report, and finds the periods in which an old
 * primary accepted writes that are discarded.
 */

/** The role that a running server reported. `writes` says whether it has enough replicas to accept writes. */
export interface RoleReport<S> {
  readonly server: S
  readonly role: 'nothing' | 'replica' | 'primary'
  readonly acceptsWrites: boolean
}

export class PrimaryTracker<S extends { readonly running: boolean }> {
  /** The primary whose writes survive. */
  #current: S | undefined
  /** Former primaries that have not been demoted yet. */
  readonly #deposed = new Set<S>()
  /** Former primaries that were unresponsive at the failover and have not replied since. */
  readonly #silent = new Set<S>()
  /** The time of the last poll in which no other server could have accepted writes. */
  #lastSinglePrimaryAt: number
  #splitFrom: number | undefined

  constructor(at: number) {
    this.#lastSinglePrimaryAt = at
  }

  /** The only server that accepts writes, or undefined if there may be two. */
  get solePrimary(): S | undefined {
    return this.#splitFrom === undefined ? this.#current : undefined
  }

  /**
   * Processes one poll. Between a promotion and the moment when the old primary rejects writes or dies, its
   * writes are discarded even if replicas acknowledged them. When such a period ends, returns its start time.
   */
  observe(reports: readonly RoleReport<S>[], askedAt: number): number | undefined {
    this.#forget(reports)
    const claims = reports.filter(({ role }) => role === 'primary')
    const known = claims.find(({ server }) => server === this.#current)
    const next = claims
      .filter(({ server }) => server !== this.#current && !this.#deposed.has(server))
      .find(({ acceptsWrites }) => acceptsWrites || known === undefined)
    // A primary demoted between two polls may have accepted writes after its successor was promoted.
    const unseen = reports.some(({ server, role }) => server === this.#current && role === 'replica')
    const switched = known?.acceptsWrites !== true && next !== undefined
    if (switched) this.#follow(next.server, reports)
    const rivals = claims.filter(({ server }) => server !== this.#current)
    const back = this.#isBack(reports)
    const split = rivals.some(({ server, acceptsWrites }) => acceptsWrites || !this.#deposed.has(server))
    if (split || back || (switched && unseen)) this.#splitFrom ??= this.#lastSinglePrimaryAt
    if (split) return undefined
    const from = this.#splitFrom
    this.#splitFrom = undefined
    if (!this.#mayBePromoted(reports)) this.#lastSinglePrimaryAt = askedAt
    return from
  }

  /**
   * Whether a stopped primary has resumed. It may have accepted writes before noticing that its replicas were
   * gone.
   */
  #isBack(reports: readonly RoleReport<S>[]): boolean {
    return reports.filter(({ server, role }) => role !== 'nothing' && this.#silent.delete(server)).length > 0
  }

  /**
   * Whether an unresponsive replica may already be the next primary. Sentinels close all connections of a
   * server that they promote.
   */
  #mayBePromoted(reports: readonly RoleReport<S>[]): boolean {
    return reports.some(
      ({ server, role }) => role === 'nothing' && server !== this.#current && !this.#deposed.has(server),
    )
  }

  #forget(reports: readonly RoleReport<S>[]): void {
    for (const { server, role } of reports) if (role === 'replica') this.#deposed.delete(server)
    for (const server of this.#silent) if (!server.running) this.#silent.delete(server)
  }

  #follow(next: S, reports: readonly RoleReport<S>[]): void {
    const before = reports.find(({ server }) => server === this.#current)
    if (this.#current !== undefined) this.#deposed.add(this.#current)
    if (before?.role === 'nothing') this.#silent.add(before.server)
    this.#current = next
  }
}
