import { withoutSecrets } from '../../../../util/errors.js'
import type { Primaries } from '../adapter.js'
import { noLink } from '../errors.js'
import { normalise } from '../replies.js'
import { AskedSlots } from '../shared/slot-map.js'
import { slotOf } from '../slot.js'
import type { IoredisClient, IoredisOptions } from './client.js'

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

/** Returns the client of the cluster node at `address`, if the cluster client has one. */
export function nodeAt(client: IoredisClient, address: string): IoredisClient | undefined {
  return client.nodes?.().find(({ options: { host, port } }) => `${host ?? ''}:${String(port)}` === address)
}
