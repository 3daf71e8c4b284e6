/**
 * Tracks the current primary from the roles that the servers report, and finds the periods in which an old
 * primary accepted writes that are discarded.
 */

/** The role that a running server reported. `writes` says whether it has enough replicas to accept writes. */
export interface Answer<S> {
  readonly server: S
  readonly says: 'nothing' | 'replica' | 'primary'
  readonly writes: boolean
}

export class Succession<S extends { readonly running: boolean }> {
  /** The primary whose writes survive. */
  #current: S | undefined
  /** Former primaries that have not been demoted yet. */
  readonly #deposed = new Set<S>()
  /** Former primaries that were unresponsive at the failover and have not replied since. */
  readonly #silent = new Set<S>()
  /** The time of the last poll in which no other server could have accepted writes. */
  #agreedAt: number
  #splitFrom: number | undefined

  constructor(at: number) {
    this.#agreedAt = at
  }

  /** The only server that accepts writes, or undefined if there may be two. */
  get agreed(): S | undefined {
    return this.#splitFrom === undefined ? this.#current : undefined
  }

  /**
   * Processes one poll. Between a promotion and the moment when the old primary rejects writes or dies, its
   * writes are discarded even if replicas acknowledged them. When such a period ends, returns its start time.
   */
  hear(answers: readonly Answer<S>[], askedAt: number): number | undefined {
    this.#forget(answers)
    const claims = answers.filter(({ says }) => says === 'primary')
    const known = claims.find(({ server }) => server === this.#current)
    const next = claims
      .filter(({ server }) => server !== this.#current && !this.#deposed.has(server))
      .find(({ writes }) => writes || known === undefined)
    // A primary demoted between two polls may have accepted writes after its successor was promoted.
    const unseen = answers.some(({ server, says }) => server === this.#current && says === 'replica')
    const switched = known?.writes !== true && next !== undefined
    if (switched) this.#follow(next.server, answers)
    const rivals = claims.filter(({ server }) => server !== this.#current)
    const back = this.#isBack(answers)
    const split = rivals.some(({ server, writes }) => writes || !this.#deposed.has(server))
    if (split || back || (switched && unseen)) this.#splitFrom ??= this.#agreedAt
    if (split) return undefined
    const from = this.#splitFrom
    this.#splitFrom = undefined
    if (!this.#mayBePromoted(answers)) this.#agreedAt = askedAt
    return from
  }

  /**
   * Whether a stopped primary has resumed. It may have accepted writes before noticing that its replicas were
   * gone.
   */
  #isBack(answers: readonly Answer<S>[]): boolean {
    return answers.filter(({ server, says }) => says !== 'nothing' && this.#silent.delete(server)).length > 0
  }

  /**
   * Whether an unresponsive replica may already be the next primary. Sentinels close all connections of a
   * server that they promote.
   */
  #mayBePromoted(answers: readonly Answer<S>[]): boolean {
    return answers.some(
      ({ server, says }) => says === 'nothing' && server !== this.#current && !this.#deposed.has(server),
    )
  }

  #forget(answers: readonly Answer<S>[]): void {
    for (const { server, says } of answers) if (says === 'replica') this.#deposed.delete(server)
    for (const server of this.#silent) if (!server.running) this.#silent.delete(server)
  }

  #follow(next: S, answers: readonly Answer<S>[]): void {
    const before = answers.find(({ server }) => server === this.#current)
    if (this.#current !== undefined) this.#deposed.add(this.#current)
    if (before?.says === 'nothing') this.#silent.add(before.server)
    this.#current = next
  }
}
