import type { RawReply, Readiness, ScriptCall, ServerConnection } from '../adapter.js'
import { normalise } from '../replies.js'
import type { WaitConnection, WaitConnectionSource } from '../shared/wait-pool.js'
import { isCluster, isSentinel, type AnyNodeRedis, type NodeRedisClient, type SendOptions } from './client.js'
import { duplicateClient } from './dedicated-connection.js'
import { PLAIN_COMMAND } from './options.js'
import { SentinelWaitConnection } from './sentinel-wait-connection.js'
import { nodeRedisPrimaryLocator } from './topology.js'

const PLAIN_COMMAND_WITHOUT_TIMEOUT: SendOptions = { ...PLAIN_COMMAND, timeout: 0 }

/**
 * Returns the connection factory for a `WaitPool`. Its connections use the settings of the node-redis client.
 */
export function nodeRedisWaitSource(client: AnyNodeRedis, now: () => number): WaitConnectionSource {
  const open = (address: string): WaitConnection =>
    isSentinel(client) && client._execute === undefined
      ? new SentinelWaitConnection(client, now)
      : new NodeRedisWaitConnection(client, address, now)
  return { ...nodeRedisPrimaryLocator(client), open }
}

/** Starts opening a dedicated connection to the server at `address`, with the client's settings. */
export function openNodeRedisConnection(
  client: AnyNodeRedis,
  address: string,
  now: () => number,
): ServerConnection {
  return new NodeRedisWaitConnection(client, address, now)
}

class NodeRedisWaitConnection implements WaitConnection {
  readonly cluster: boolean
  readonly connectionGeneration = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  #client: NodeRedisClient | undefined
  #closed = false

  constructor(source: AnyNodeRedis, address: string, now: () => number) {
    this.cluster = isCluster(source)
    this.now = now
    this.ready = this.#open(source, address)
  }

  get readiness(): Readiness {
    return this.#client?.isReady === true ? 'ready' : 'closed'
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.command(['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.command(['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  command(args: readonly string[]): Promise<unknown> {
    if (this.#client === undefined) throw new Error('The client is offline')
    return this.#client.sendCommand(args, PLAIN_COMMAND_WITHOUT_TIMEOUT)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** Closes the connection after a READONLY reply. The next connection then looks up the current primary. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    this.#closed = true
    try {
      this.#client?.destroy()
    } catch {
      // node-redis 5 throws if the client is already closed.
    }
  }

  async #open(source: AnyNodeRedis, address: string): Promise<void> {
    const client = await duplicateClient(source, address)
    if (this.#closed) throw new Error('The connection was closed')
    this.#client = client
    client.on('error', () => undefined)
    await client.connect()
  }
}
