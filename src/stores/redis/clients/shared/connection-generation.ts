interface DisconnectEmitter {
  on(event: string | symbol, listener: () => void): unknown
}

/** The number of disconnects seen for each client that has no counter of its own. */
const disconnectCounters = new WeakMap<DisconnectEmitter, { count: number }>()

/**
 * Returns a number that changes whenever a client reconnects. This is `clientCounter` if the library has one,
 * and otherwise the number of `disconnectEvent` events since the first call.
 */
export function reconnectCount(
  client: DisconnectEmitter,
  clientCounter: number | undefined,
  disconnectEvent: string | symbol,
): number {
  if (typeof clientCounter === 'number') return clientCounter
  let counter = disconnectCounters.get(client)
  if (counter === undefined) {
    const newCounter = { count: 0 }
    client.on(disconnectEvent, () => {
      newCounter.count += 1
    })
    disconnectCounters.set(client, newCounter)
    counter = newCounter
  }
  return counter.count
}

/**
 * Detects reconnects across all connections of a cluster client. The generation number changes when any
 * connection reconnects or is replaced. Clients resend commands only after such a change, so an unchanged
 * number proves that no command was resent.
 */
export class ConnectionGeneration<Connection extends object> {
  readonly #reconnectCountOf: (connection: Connection) => number
  #lastCounts: ReadonlyMap<Connection, number> = new Map()
  #generation = 0

  /** `reconnectCountOf` must return a number that changes whenever the given connection reconnects. */
  constructor(reconnectCountOf: (connection: Connection) => number) {
    this.#reconnectCountOf = reconnectCountOf
  }

  /**
   * Returns a counter that is incremented whenever one of `connections` has reconnected or been replaced
   * since the previous call.
   */
  current(connections: readonly Connection[]): number {
    const lastCounts = this.#lastCounts
    const areConnectionsUnchanged =
      connections.length === lastCounts.size &&
      connections.every((connection) => lastCounts.get(connection) === this.#reconnectCountOf(connection))
    if (!areConnectionsUnchanged) {
      this.#lastCounts = new Map(
        connections.map((connection) => [connection, this.#reconnectCountOf(connection)]),
      )
      this.#generation += 1
    }
    return this.#generation
  }
}
