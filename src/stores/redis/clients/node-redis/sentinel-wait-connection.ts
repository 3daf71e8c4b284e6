import type { WaitConnection } from '../shared/wait-pool.js'
import type { NodeRedisSentinel, SentinelLease } from './client.js'
import { SingleAttempt } from './send-once.js'
import type { RawReply, Readiness, ScriptCall } from '../adapter.js'
import { normalise } from '../replies.js'

const CANNOT_DUPLICATE_MESSAGE =
  'this node-redis Sentinel client cannot be duplicated: set `replication: { acks: 0 }`, or upgrade to node-redis 6'

/**
 * A connection that runs scripts followed by WAIT, for Sentinel clients that do not expose their connection
 * to the primary. It duplicates the whole Sentinel client and reserves one connection from the copy. The copy
 * keeps the process alive until it is closed.
 */
export class SentinelWaitConnection implements WaitConnection {
  readonly cluster = false
  readonly connectionGeneration = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  readonly #client: NodeRedisSentinel
  #reservedConnection: SentinelLease | undefined
  /** The connection's CLIENT ID, used to detect a reconnect. */
  #clientId: unknown
  #closed = false

  constructor(source: NodeRedisSentinel, now: () => number) {
    const client = source.duplicate?.({ masterPoolSize: 1, replicaPoolSize: 0 })
    if (client === undefined) throw new Error(CANNOT_DUPLICATE_MESSAGE)
    this.now = now
    this.#client = client
    this.#client.on('error', () => undefined)
    this.ready = this.#open()
  }

  get readiness(): Readiness {
    return this.#closed || this.#clientId === undefined || this.#client.isReady !== true ? 'closed' : 'ready'
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  /**
   * Sends a command and verifies that the client has not reconnected. WAIT covers only the writes of its own
   * connection, so after a reconnect it would report success too early.
   */
  async command(args: readonly string[]): Promise<unknown> {
    const [reply, id] = await Promise.all([this.#send(args), this.#send(['CLIENT', 'ID'])])
    if (id !== this.#clientId)
      throw new Error('The Sentinel client reconnected, so the reply may come from a different connection')
    return reply
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** Closes the connection after a READONLY reply. The next connection then looks up the current primary. */
  onReadonly(): void {
    this.close()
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
