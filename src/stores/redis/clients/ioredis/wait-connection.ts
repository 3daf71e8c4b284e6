import { withoutSecrets } from '../../../../util/errors.js'
import { AskedSlots } from '../shared/slot-map.js'
import { noLink } from '../errors.js'
import { ONE_LINK, openOwn, type IoredisClient, type IoredisOptions } from './client.js'
import type { WaitLink, WaitLinkSource } from '../shared/wait-pool.js'
import type { Primaries, RawReply, Readiness, ScriptCall, ServerLink } from '../adapter.js'
import { hostAndPort, normalise } from '../replies.js'
import { slotOf } from '../slot.js'

const LOST: ReadonlySet<string> = new Set(['close', 'reconnecting', 'disconnecting', 'end'])

/** Where keys and channels are, as the client knows. */
export function ioredisPrimaries(client: IoredisClient): Primaries {
  const slots = askedSlots(client)
  return {
    addressOf: (key) => addressOf(client, key),
    refresh: () => {
      client.refreshSlotsCache?.()
      slots?.refresh()
    },
    ...(slots !== undefined && { known: () => slots.known() }),
  }
}

const tables = new WeakMap<IoredisClient, AskedSlots>()

/** The slots of a cluster, if the client does not show those that it knows. */
function askedSlots(client: IoredisClient): AskedSlots | undefined {
  if (client.nodes === undefined || Array.isArray(client.slots)) return undefined
  let slots = tables.get(client)
  if (slots === undefined) {
    slots = new AskedSlots({
      ask: async () => normalise(await client.call('CLUSTER', 'SLOTS')),
      host: client.nodes()[0]?.options.host ?? '',
      reachedBy: (address) => translated(client, address),
    })
    tables.set(client, slots)
  }
  return slots
}

/** Translates an address by the option `natMap`. */
function translated({ options: { natMap } }: IoredisClient, address: string): string {
  const node = typeof natMap === 'function' ? natMap(address) : natMap?.[address]
  return node === undefined || node === null ? address : `${node.host}:${String(node.port)}`
}

/** Makes connections with the settings of the user's client. */
export function ioredisWaitLinks(client: IoredisClient, now: () => number): WaitLinkSource {
  return {
    ...ioredisPrimaries(client),
    open: (address) => new IoredisWaitLink(client, () => openTo(client, address), now),
  }
}

/** The node of a cluster that has a key; the client itself where it is none, or does not know. */
export function nodeFor(client: IoredisClient, key: string): IoredisClient {
  return nodeLinkedTo(client, addressOf(client, key))
}

/** The address of the primary that has a key, in a cluster. */
export function addressOf(client: IoredisClient, key: string): string {
  const slots = askedSlots(client)
  return slots === undefined ? (client.slots?.[slotOf(key)]?.[0] ?? '') : slots.addressOf(key)
}

/** The addresses of a cluster's primaries; anywhere else where the client is connected, or is to be. */
export function primariesOf(client: IoredisClient): readonly string[] {
  if (client.nodes === undefined) return [addressOfLink(client)]
  const primaries = new Set(
    askedSlots(client)?.addresses ?? client.slots?.flatMap((addresses) => addresses?.slice(0, 1) ?? []),
  )
  return primaries.size === 0 ? [''] : [...primaries]
}

/** Where a client connects to first, for messages. Empty: it does not tell. */
export function entryOf(client: IoredisClient): string {
  const { sentinels } = client.options
  if (Array.isArray(sentinels)) return `Sentinels ${addressesIn(sentinels)}`
  if (client.nodes === undefined) return addressOfLink(client)
  return addressesIn(client.startupNodes ?? client.nodes().map(({ options }) => options))
}

function addressesIn(list: readonly unknown[]): string {
  return list.map(addressIn).join(', ')
}

/** Reads a node in any form that ioredis accepts: an address, a port, or an object with both. */
function addressIn(node: unknown): string {
  if (typeof node === 'number') return `localhost:${String(node)}`
  if (typeof node === 'string') return withoutSecrets(node)
  const { host = 'localhost', port = 6_379 } = (node ?? {}) as IoredisOptions
  return `${host}:${String(port)}`
}

/**
 * The node of a cluster at an address; throws where there is no link to it, since any other node would give another
 * answer. The client itself where it is no cluster, or the address is not known.
 */
export function nodeLinkedTo(client: IoredisClient, address: string): IoredisClient {
  if (client.nodes === undefined) return client
  const node = address === '' ? client : nodeAt(client, address)
  if (node === undefined || LOST.has(node.status)) throw noLink(address)
  return node
}

function addressOfLink({ options, stream }: IoredisClient): string {
  // Behind Sentinels only the link itself tells where it leads to.
  const { remoteAddress, remotePort } = stream ?? {}
  if (options.path !== undefined && options.path !== null) return options.path
  if (!Array.isArray(options.sentinels))
    return `${options.host ?? 'localhost'}:${String(options.port ?? 6_379)}`
  return remoteAddress === undefined ? '' : `${remoteAddress}:${String(remotePort)}`
}

/**
 * A connection of our own with the settings of the client, to a node of a cluster by its address. The cluster's own
 * connections to its nodes serve as patterns, since only they know what leads to a node (names, certificates).
 */
export function duplicateTo(client: IoredisClient, address: string, link: object): IoredisClient {
  if (client.nodes === undefined) return client.duplicate(link)
  const node = nodeAt(client, address)
  if (node !== undefined) return node.duplicate({ ...link, readOnly: false })
  const [other] = client.nodes()
  if (other === undefined) throw new Error('No node of the cluster is known yet')
  // A node may have its own TLS settings, such as its name for SNI.
  const { natMap } = client.options
  const tls = typeof natMap === 'function' ? natMap(address)?.tls : undefined
  return other.duplicate({ ...link, ...hostAndPort(address), ...(tls && { tls }), readOnly: false })
}

function nodeAt(client: IoredisClient, address: string): IoredisClient | undefined {
  return client.nodes?.().find(({ options: { host, port } }) => `${host ?? ''}:${String(port)}` === address)
}

/** A connection of our own to any server. */
export function ioredisLink(client: IoredisClient, address: string, now: () => number): ServerLink {
  return new IoredisWaitLink(client, () => openAt(client, address), now)
}

class IoredisWaitLink implements WaitLink {
  readonly cluster: boolean
  readonly epoch = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  readonly #client: IoredisClient

  constructor({ isCluster }: IoredisClient, open: () => IoredisClient, now: () => number) {
    this.cluster = isCluster === true
    this.now = now
    this.#client = open()
    this.ready = openOwn(this.#client)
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

  /** The next connection looks the primary up again. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    this.#client.disconnect()
  }
}

const LINK = { ...ONE_LINK, stringNumbers: false }

function openAt(client: IoredisClient, address: string): IoredisClient {
  if (client.nodes !== undefined) return duplicateTo(client, address, LINK)
  return client.duplicate({ ...LINK, ...hostAndPort(address), path: null, sentinels: null })
}

function openTo(client: IoredisClient, address: string): IoredisClient {
  const db = client.nodes === undefined ? { db: client.condition?.select ?? client.options.db ?? 0 } : {}
  return duplicateTo(client, address, { ...LINK, ...db })
}
