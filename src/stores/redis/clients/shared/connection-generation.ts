/**
 * One number for all links of a cluster, which is another one as soon as any of them was re-established or replaced.
 * A client that sends again does so only after that.
 */
export class ClusterEpoch<Link extends object> {
  readonly #countOf: (link: Link) => number
  #known: ReadonlyMap<Link, number> = new Map()
  #number = 0

  /** `countOf`: a number that is another one when this link was re-established. */
  constructor(countOf: (link: Link) => number) {
    this.#countOf = countOf
  }

  /** Looks at the links that there are now. */
  take(links: readonly Link[]): number {
    const known = this.#known
    const same = links.length === known.size && links.every((link) => known.get(link) === this.#countOf(link))
    if (!same) {
      this.#known = new Map(links.map((link) => [link, this.#countOf(link)]))
      this.#number += 1
    }
    return this.#number
  }
}
