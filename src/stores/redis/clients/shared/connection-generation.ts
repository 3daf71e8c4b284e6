/** The part of a client that is needed here. */
interface DisconnectEmitter {
  on(event: string | symbol, listener: () => void): unknown
}

/** By client, how many losses of its link its events have counter of. */
const disconnectCounters = new WeakMap<DisconnectEmitter, { count: number }>()

/**
 * A number that is another one when a client's link was re-established. `own`: the client's own counter. Some versions show
 * none: then the losses that the event `lost` tells of are counted, from the first question on.
 */
export function reconnectCount(
  client: DisconnectEmitter,
  clientCounter: number | undefined,
  disconnectEvent: string | symbol,
): number {
  if (typeof clientCounter === 'number') return clientCounter
  let counter = disconnectCounters.get(client)
  if (counter === undefined) {
    const created = { count: 0 }
    client.on(disconnectEvent, () => {
      created.count += 1
    })
    disconnectCounters.set(client, created)
    counter = created
  }
  return counter.count
}

/**
 * One number for all links of a cluster, which is another one as soon as any of them was re-established or replaced.
 * A client that sends again does so only after that.
 */
export class ConnectionGeneration<Connection extends object> {
  readonly #reconnectCountOf: (connection: Connection) => number
  #lastCounts: ReadonlyMap<Connection, number> = new Map()
  #generation = 0

  /** `countOf`: a number that is another one when this link was re-established. */
  constructor(reconnectCountOf: (connection: Connection) => number) {
    this.#reconnectCountOf = reconnectCountOf
  }

  /** Looks at the links that there are now. */
  current(connections: readonly Connection[]): number {
    const lastCounts = this.#lastCounts
    const unchanged =
      connections.length === lastCounts.size &&
      connections.every((connection) => lastCounts.get(connection) === this.#reconnectCountOf(connection))
    if (!unchanged) {
      this.#lastCounts = new Map(
        connections.map((connection) => [connection, this.#reconnectCountOf(connection)]),
      )
      this.#generation += 1
    }
    return this.#generation
  }
}
