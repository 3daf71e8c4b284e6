/**
 * Which of several servers goes on as the primary, by what they say of themselves, and from when on another one took
 * what is thrown away.
 */

/** What a server that runs said of itself. `writes`: enough replicas follow it, so that it takes writes. */
export interface Answer<S> {
  readonly server: S
  readonly says: 'nothing' | 'replica' | 'primary'
  readonly writes: boolean
}

export class Succession<S extends { readonly running: boolean }> {
  /** The one that goes on. */
  #current: S | undefined
  /** Those that were the primary and do not know yet that they are not. */
  readonly #deposed = new Set<S>()
  /** Those that were silent when another one took over, and have said nothing since. */
  readonly #silent = new Set<S>()
  /** When the last question was asked to which all others said that they take no writes. */
  #agreedAt: number
  #splitFrom: number | undefined

  constructor(at: number) {
    this.#agreedAt = at
  }

  /** The only one that takes writes; undefined: there may be two. */
  get agreed(): S | undefined {
    return this.#splitFrom === undefined ? this.#current : undefined
  }

  /**
   * From when another one begins until the old one refuses to write (or is away), what the old one takes is thrown
   * away, whoever of its replicas has confirmed it. Gives the beginning of that time when it is over.
   */
  hear(answers: readonly Answer<S>[], askedAt: number): number | undefined {
    this.#forget(answers)
    const claims = answers.filter(({ says }) => says === 'primary')
    const known = claims.find(({ server }) => server === this.#current)
    const next = claims
      .filter(({ server }) => server !== this.#current && !this.#deposed.has(server))
      .find(({ writes }) => writes || known === undefined)
    // Demoted between two questions, it may have taken something while the new one was there already.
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

  /** One that was stopped may have taken something before it noticed that its replicas are gone. */
  #isBack(answers: readonly Answer<S>[]): boolean {
    return answers.filter(({ server, says }) => says !== 'nothing' && this.#silent.delete(server)).length > 0
  }

  /** Sentinels end the links of one that they promote, ours too: who says nothing may be the next primary already. */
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
