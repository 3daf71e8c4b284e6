/**
 * Tracks the current primary from the roles that the servers report, and finds the periods in which an old
 * primary accepted writes that are discarded.
 */

/** The role that a running server reported. `acceptsWrites` says whether it has enough replicas to accept writes. */
export interface RoleReport<S> {
  readonly server: S
  readonly role: 'nothing' | 'replica' | 'primary'
  readonly acceptsWrites: boolean
}

export class PrimaryTracker<S extends { readonly running: boolean }> {
  /** The primary whose writes survive. */
  #current: S | undefined
  /** Former primaries that have not been demoted yet. */
  readonly #formerPrimaries = new Set<S>()
  /** Former primaries that were unresponsive at the failover and have not replied since. */
  readonly #unresponsivePrimaries = new Set<S>()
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
    this.#pruneFormerPrimaries(reports)
    const primaryReports = reports.filter(({ role }) => role === 'primary')
    const currentReport = primaryReports.find(({ server }) => server === this.#current)
    const successor = primaryReports
      .filter(({ server }) => server !== this.#current && !this.#formerPrimaries.has(server))
      .find(({ acceptsWrites }) => acceptsWrites || currentReport === undefined)
    // A primary demoted between two polls may have accepted writes after its successor was promoted.
    const wasDemoted = reports.some(({ server, role }) => server === this.#current && role === 'replica')
    const hasSwitched = currentReport?.acceptsWrites !== true && successor !== undefined
    if (hasSwitched) this.#switchPrimary(successor.server, reports)
    const otherPrimaries = primaryReports.filter(({ server }) => server !== this.#current)
    const hasResumed = this.#hasOldPrimaryResumed(reports)
    const isSplit = otherPrimaries.some(
      ({ server, acceptsWrites }) => acceptsWrites || !this.#formerPrimaries.has(server),
    )
    if (isSplit || hasResumed || (hasSwitched && wasDemoted)) this.#splitFrom ??= this.#lastSinglePrimaryAt
    if (isSplit) return undefined
    const from = this.#splitFrom
    this.#splitFrom = undefined
    if (!this.#mayBePromoted(reports)) this.#lastSinglePrimaryAt = askedAt
    return from
  }

  /**
   * Whether a stopped primary has resumed. It may have accepted writes before noticing that its replicas were
   * gone.
   */
  #hasOldPrimaryResumed(reports: readonly RoleReport<S>[]): boolean {
    return (
      reports.filter(({ server, role }) => role !== 'nothing' && this.#unresponsivePrimaries.delete(server))
        .length > 0
    )
  }

  /**
   * Whether an unresponsive replica may already be the next primary. Sentinels close all connections of a
   * server that they promote.
   */
  #mayBePromoted(reports: readonly RoleReport<S>[]): boolean {
    return reports.some(
      ({ server, role }) =>
        role === 'nothing' && server !== this.#current && !this.#formerPrimaries.has(server),
    )
  }

  #pruneFormerPrimaries(reports: readonly RoleReport<S>[]): void {
    for (const { server, role } of reports) if (role === 'replica') this.#formerPrimaries.delete(server)
    for (const server of this.#unresponsivePrimaries)
      if (!server.running) this.#unresponsivePrimaries.delete(server)
  }

  #switchPrimary(next: S, reports: readonly RoleReport<S>[]): void {
    const oldPrimaryReport = reports.find(({ server }) => server === this.#current)
    if (this.#current !== undefined) this.#formerPrimaries.add(this.#current)
    if (oldPrimaryReport?.role === 'nothing') this.#unresponsivePrimaries.add(oldPrimaryReport.server)
    this.#current = next
  }
}
