import type { NodeRedisSentinel, SentinelLease } from './client.js'
import { SingleAttempt } from './send-once.js'
import type { ServerConnection } from '../adapter.js'

const CANNOT_DUPLICATE_MESSAGE =
  'this node-redis Sentinel client cannot be duplicated: set `replication: { acks: 0 }` if you accept that a failover can lose a lock, or upgrade to node-redis 6'

/**
 * A connection that runs scripts followed by WAIT, for Sentinel clients that do not expose their connection
 * to the primary. It duplicates the whole Sentinel client and reserves one connection from the copy. The copy
 * keeps the process alive until it is closed.
 */
export class SentinelConnection implements ServerConnection {
  readonly ready: Promise<unknown>
  readonly #client: NodeRedisSentinel
  #reservedConnection: SentinelLease | undefined
  /** The connection's CLIENT ID, used to detect a reconnect. */
  #clientId: unknown
  #closed = false

  constructor(source: NodeRedisSentinel) {
    const client = source.duplicate?.({ masterPoolSize: 1, replicaPoolSize: 0 })
    if (client === undefined) throw new Error(CANNOT_DUPLICATE_MESSAGE)
    this.#client = client
    this.#client.on('error', () => undefined)
    this.ready = this.#open()
  }

  get isOpen(): boolean {
    return !this.#closed && this.#clientId !== undefined && this.#client.isReady === true
  }

  /**
   * Sends a command and verifies that the client has not reconnected. WAIT covers only the writes of its own
   * connection, so after a reconnect it would report success too early.
   */
  async command(args: readonly string[]): Promise<unknown> {
    // A script needs no check of its own, because the WAIT that follows it has one.
    if (args[0]?.startsWith('EVAL') === true) return this.#send(args)
    const [reply, id] = await Promise.all([this.#send(args), this.#send(['CLIENT', 'ID'])])
    if (id !== this.#clientId)
      throw new Error('The Sentinel client reconnected, so the reply may come from a different connection')
    return reply
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    void Promise.resolve(this.#client.destroy()).catch(() => undefined)
  }

  async #open(): Promise<void> {
    await this.#client.connect()
    this.#reservedConnection = await this.#client.acquire()
    this.#clientId = await this.#send(['CLIENT', 'ID'])
  }

  #send(args: readonly string[]): Promise<unknown> {
    if (this.#reservedConnection === undefined) throw new Error('The client is offline')
    return this.#reservedConnection.sendCommand(false, args, new SingleAttempt().options)
  }
}
