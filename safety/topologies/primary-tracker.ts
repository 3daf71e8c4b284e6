/**
 * Tracks the current primary from the roles that the servers report. Also detects split-brain periods, in
 * which an old primary still accepts writes that will be discarded.
 */

/** The role that a running server reported. `acceptsWrites` says whether it has enough replicas to accept writes. */
export interface RoleReport<S> {
  readonly server: S
  readonly role: 'nothing' | 'replica' | 'primary'
  readonly acceptsWrites: boolean
}

export class PrimaryTracker<S extends { readonly running: boolean }> {
  /** The primary whose writes survive. */
  #currentPrimary: S | undefined
  /** Former primaries that have not been demoted yet. */
  readonly #formerPrimaries = new Set<S>()
  /** Former primaries that were unresponsive at the failover and have not replied since. */
  readonly #unresponsivePrimaries = new Set<S>()
  /** The time of the last poll in which no other server could have accepted writes. */
  #lastSinglePrimaryAt: number
  #splitStartedAt: number | undefined

  constructor(at: number) {
    this.#lastSinglePrimaryAt = at
  }

  /** The only server that accepts writes, or undefined if there may be two. */
  get solePrimary(): S | undefined {
    return this.#splitStartedAt === undefined ? this.#currentPrimary : undefined
  }

  /**
   * Processes the roles from one poll of all servers. If a split-brain period has just ended, returns its
   * start time. Such a period lasts from a promotion until the old primary rejects writes or dies. The old
   * primary's writes from that period are lost, even if replicas acknowledged them.
   */
  observe(reports: readonly RoleReport<S>[], polledAt: number): number | undefined {
    this.#pruneFormerPrimaries(reports)
    const primaryReports = reports.filter(({ role }) => role === 'primary')
    const currentReport = primaryReports.find(({ server }) => server === this.#currentPrimary)
    const successorReport = primaryReports
      .filter(({ server }) => server !== this.#currentPrimary && !this.#formerPrimaries.has(server))
      .find(({ acceptsWrites }) => acceptsWrites || currentReport === undefined)
    // A primary demoted between two polls may have accepted writes after its successor was promoted.
    const wasDemoted = reports.some(
      ({ server, role }) => server === this.#currentPrimary && role === 'replica',
    )
    const hasSwitched = currentReport?.acceptsWrites !== true && successorReport !== undefined
    if (hasSwitched) this.#switchPrimary(successorReport.server, reports)
    const otherPrimaries = primaryReports.filter(({ server }) => server !== this.#currentPrimary)
    const hasResumed = this.#hasOldPrimaryResumed(reports)
    const isSplit = otherPrimaries.some(
      ({ server, acceptsWrites }) => acceptsWrites || !this.#formerPrimaries.has(server),
    )
    if (isSplit || hasResumed || (hasSwitched && wasDemoted))
      this.#splitStartedAt ??= this.#lastSinglePrimaryAt
    if (isSplit) return undefined
    const splitStartedAt = this.#splitStartedAt
    this.#splitStartedAt = undefined
    if (!this.#mayBePromoted(reports)) this.#lastSinglePrimaryAt = polledAt
    return splitStartedAt
  }

  /**
   * Whether a former primary that was unresponsive is replying again. That server may have accepted writes
   * before it noticed that its replicas were gone.
   */
  #hasOldPrimaryResumed(reports: readonly RoleReport<S>[]): boolean {
    return (
      reports.filter(({ server, role }) => role !== 'nothing' && this.#unresponsivePrimaries.delete(server))
        .length > 0
    )
  }

  /**
   * Whether any replica is unresponsive and so may just have been promoted. Sentinels close all connections
   * of a server when they promote it.
   */
  #mayBePromoted(reports: readonly RoleReport<S>[]): boolean {
    return reports.some(
      ({ server, role }) =>
        role === 'nothing' && server !== this.#currentPrimary && !this.#formerPrimaries.has(server),
    )
  }

  #pruneFormerPrimaries(reports: readonly RoleReport<S>[]): void {
    for (const { server, role } of reports) if (role === 'replica') this.#formerPrimaries.delete(server)
    for (const server of this.#unresponsivePrimaries)
      if (!server.running) this.#unresponsivePrimaries.delete(server)
  }

  #switchPrimary(newPrimary: S, reports: readonly RoleReport<S>[]): void {
    const oldPrimaryReport = reports.find(({ server }) => server === this.#currentPrimary)
    if (this.#currentPrimary !== undefined) this.#formerPrimaries.add(this.#currentPrimary)
    if (oldPrimaryReport?.role === 'nothing') this.#unresponsivePrimaries.add(oldPrimaryReport.server)
    this.#currentPrimary = newPrimary
  }
}
