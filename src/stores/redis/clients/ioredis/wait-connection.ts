import type { RawReply, Readiness, ScriptCall, ServerConnection } from '../adapter.js'
import { hostAndPort, normalise } from '../replies.js'
import type { WaitConnection, WaitConnectionSource } from '../shared/wait-pool.js'
import type { IoredisClient } from './client.js'
import { duplicateForAddress, NO_RECONNECT_OPTIONS, connectDedicated } from './dedicated-connection.js'
import { ioredisPrimaryLocator } from './topology.js'
import { disconnect } from './disconnect.js'

/**
 * Returns the connection factory for a `WaitPool`. Its connections use the settings of the ioredis client.
 */
export function ioredisWaitSource(client: IoredisClient, now: () => number): WaitConnectionSource {
  return {
    ...ioredisPrimaryLocator(client),
    open: (address) => new IoredisWaitConnection(client, () => duplicateForPrimary(client, address), now),
  }
}

/** Starts opening a dedicated connection to the server at `address`, with the client's settings. */
export function openIoredisConnection(
  client: IoredisClient,
  address: string,
  now: () => number,
): ServerConnection {
  return new IoredisWaitConnection(client, () => duplicateForServer(client, address), now)
}

class IoredisWaitConnection implements WaitConnection {
  readonly cluster: boolean
  readonly connectionGeneration = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  readonly #client: IoredisClient

  constructor({ isCluster }: IoredisClient, open: () => IoredisClient, now: () => number) {
    this.cluster = isCluster === true
    this.now = now
    this.#client = open()
    this.ready = connectDedicated(this.#client)
  }

  get readiness(): Readiness {
    return this.#client.status === 'ready' && this.#client.stream?.writable !== false ? 'ready' : 'closed'
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#client.evalsha(script.sha, keys.length, keys, args)
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#client.eval(script.source, keys.length, keys, args)
  }

  command([name = '', ...args]: readonly string[]): Promise<unknown> {
    return this.#client.call(name, ...args)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** Closes the connection after a READONLY reply. The next connection then looks up the current primary. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    disconnect(this.#client)
  }
}

const WAIT_OPTIONS = { ...NO_RECONNECT_OPTIONS, stringNumbers: false }

function duplicateForServer(client: IoredisClient, address: string): IoredisClient {
  if (client.nodes !== undefined) return duplicateForAddress(client, address, WAIT_OPTIONS)
  return client.duplicate({ ...WAIT_OPTIONS, ...hostAndPort(address), path: null, sentinels: null })
}

function duplicateForPrimary(client: IoredisClient, address: string): IoredisClient {
  const databaseOption =
    client.nodes === undefined ? { db: client.condition?.select ?? client.options.db ?? 0 } : {}
  return duplicateForAddress(client, address, { ...WAIT_OPTIONS, ...databaseOption })
}
