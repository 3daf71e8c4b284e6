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
  /** The current primary. If two servers claim that role, this is the one whose writes will be kept. */
  #currentPrimary: S | undefined
  /** Former primaries that have not been demoted yet. */
  readonly #formerPrimaries = new Set<S>()
  /** Former primaries that were unresponsive at the failover and have not replied since. */
  readonly #unresponsivePrimaries = new Set<S>()
  /** When the tracker last saw that the current primary was the only server able to accept writes. */
  #lastSinglePrimaryAt: number
  #splitStartedAt: number | undefined

  constructor(startedAt: number) {
    this.#lastSinglePrimaryAt = startedAt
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
    // If the primary has become a replica since the last poll, a failover happened in between. The old and
    // the new primary may both have accepted writes for part of that time.
    const wasDemoted = reports.some(
      ({ server, role }) => server === this.#currentPrimary && role === 'replica',
    )
    const hasSwitched = currentReport?.acceptsWrites !== true && successorReport !== undefined
    if (hasSwitched) this.#switchPrimary(successorReport.server, reports)
    const otherPrimaries = primaryReports.filter(({ server }) => server !== this.#currentPrimary)
    const hasResumed = this.#hasOldPrimaryResumed(reports)
    const isSplitBrain = otherPrimaries.some(
      ({ server, acceptsWrites }) => acceptsWrites || !this.#formerPrimaries.has(server),
    )
    if (isSplitBrain || hasResumed || (hasSwitched && wasDemoted))
      this.#splitStartedAt ??= this.#lastSinglePrimaryAt
    if (isSplitBrain) return undefined
    const splitStartedAt = this.#splitStartedAt
    this.#splitStartedAt = undefined
    if (!this.#mayReplicaHaveBeenPromoted(reports)) this.#lastSinglePrimaryAt = polledAt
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
   * Whether a replica may just have been promoted without the tracker seeing it. Sentinels close all
   * connections of a server when they promote it, so any replica that did not reply may be the new primary.
   */
  #mayReplicaHaveBeenPromoted(reports: readonly RoleReport<S>[]): boolean {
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
