import { withoutSecrets } from '../../../../util/errors.js'
import { slotOf } from '../slot.js'
import { noLink } from '../errors.js'
import type { WaitLink, WaitLinkSource } from '../shared/wait-pool.js'
import { isCluster, isPool, isSentinel } from './client.js'
import type { AnyNodeRedis, NodeRedisClient, NodeRedisCluster } from './client.js'
import { duplicateOf } from './dedicated-connection.js'
import { SentinelWaitLink } from './sentinel-wait-connection.js'
import { refreshTopology } from './topology.js'
import type { Primaries, RawReply, Readiness, ScriptCall, ServerLink } from '../adapter.js'
import { normalise } from '../replies.js'

const AS_IT_IS = { typeMapping: undefined, timeout: 0 } as const

/** Where keys and channels are, as the client knows. */
export function nodeRedisPrimaries(client: AnyNodeRedis): Primaries {
  return {
    addressOf: (key) => addressOf(client, key),
    refresh: () => {
      if (isCluster(client)) refreshTopology(client)
    },
  }
}

/** Makes connections with the settings of the user's client. */
export function nodeRedisWaitLinks(client: AnyNodeRedis, now: () => number): WaitLinkSource {
  const open = (address: string): WaitLink =>
    isSentinel(client) && client._execute === undefined
      ? new SentinelWaitLink(client, now)
      : new NodeRedisWaitLink(client, address, now)
  return { ...nodeRedisPrimaries(client), open }
}

/** A connection of our own to any server. */
export function nodeRedisLink(client: AnyNodeRedis, address: string, now: () => number): ServerLink {
  return new NodeRedisWaitLink(client, address, now)
}

/** The address of the primary that has a key, in a cluster; empty anywhere else. */
export function addressOf(client: AnyNodeRedis, key: string): string {
  return isCluster(client) ? (client.slots[slotOf(key)]?.master.address ?? '') : ''
}

/** The addresses of a cluster's primaries; anywhere else where the client is connected to. Empty: it does not tell. */
export function primariesOf(client: AnyNodeRedis): readonly string[] {
  if (isPool(client)) return ['']
  if (isSentinel(client)) return [addressIn(client.getMasterNode())]
  if (!isCluster(client)) return [addressIn(client.options?.socket ?? {})]
  const primaries = client.masters.map(({ address }) => address)
  return primaries.length === 0 ? [''] : primaries
}

/** Where a client connects to first, for messages. Empty: it does not tell. */
export function entryOf(client: AnyNodeRedis): string {
  if (!isCluster(client) && !isPool(client) && !isSentinel(client))
    return addressIn(client.options?.socket ?? {})
  if (isCluster(client))
    return (client._options?.rootNodes ?? [])
      .map(({ url, socket = {} }) => (url === undefined ? addressIn(socket) : withoutSecrets(url)))
      .join(', ')
  // Only what the library calls them by tells that: `host:port/database-…`.
  const [entry = ''] = /^[^/]+:\d+/.exec(client.identity?.id ?? '') ?? []
  return isSentinel(client) && entry !== '' ? `Sentinels ${entry}` : entry
}

/**
 * Sends a command to one primary of a cluster, if there is a link to it. By itself version 6 sends some commands, INFO
 * among them, to nodes of its own choice, whatever key is given.
 */
export async function sendTo(
  cluster: NodeRedisCluster,
  address: string,
  args: readonly string[],
): Promise<unknown> {
  const node = cluster.nodeByAddress.get(address)
  if (node === undefined || node.client?.isReady === false) throw noLink(address)
  return (await cluster.nodeClient(node)).sendCommand(args, { typeMapping: undefined })
}

function addressIn(node: unknown): string {
  if (typeof node !== 'object' || node === null) return ''
  const { host, port, path } = node as Readonly<Record<string, unknown>>
  if (typeof path === 'string') return path
  const at = typeof port === 'number' || typeof port === 'string' ? port : 6_379
  return `${typeof host === 'string' ? host : 'localhost'}:${String(at)}`
}

class NodeRedisWaitLink implements WaitLink {
  readonly cluster: boolean
  readonly epoch = 0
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
    return this.#client.sendCommand(args, AS_IT_IS)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** The next connection looks the primary up again. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    this.#closed = true
    try {
      this.#client?.destroy()
    } catch {
      // Version 5 throws when it is closed already.
    }
  }

  async #open(source: AnyNodeRedis, address: string): Promise<void> {
    const client = await duplicateOf(source, address)
    if (this.#closed) throw new Error('The connection was closed')
    this.#client = client
    client.on('error', () => undefined)
    await client.connect()
  }
}
