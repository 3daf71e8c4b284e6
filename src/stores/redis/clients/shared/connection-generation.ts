/** The part of a client that is needed here. */
interface Emitter {
  on(event: string | symbol, listener: () => void): unknown
}

/** By client, how many losses of its link its events have told of. */
const losses = new WeakMap<Emitter, { count: number }>()

/**
 * A number that is another one when a client's link was re-established. `own`: the client's own counter. Some versions show
 * none: then the losses that the event `lost` tells of are counted, from the first question on.
 */
export function linkCount(client: Emitter, own: number | undefined, lost: string | symbol): number {
  if (typeof own === 'number') return own
  let told = losses.get(client)
  if (told === undefined) {
    const counter = { count: 0 }
    client.on(lost, () => {
      counter.count += 1
    })
    losses.set(client, counter)
    told = counter
  }
  return told.count
}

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
