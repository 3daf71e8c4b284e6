import { withoutSecrets } from '../../../../util/errors.js'
import type { PrimaryLocator } from '../adapter.js'
import { noConnection } from '../errors.js'
import { normalise } from '../replies.js'
import { SlotMap } from '../shared/slot-map.js'
import { slotOf } from '../slot.js'
import type { IoredisClient, IoredisOptions } from './client.js'

const DISCONNECTED_STATUSES: ReadonlySet<string> = new Set(['close', 'reconnecting', 'disconnecting', 'end'])

/** Where keys and channels are, as the client knows. */
export function ioredisPrimaryLocator(client: IoredisClient): PrimaryLocator {
  const slots = fallbackSlotMap(client)
  return {
    addressOf: (key) => addressOf(client, key),
    refresh: () => {
      client.refreshSlotsCache?.()
      slots?.refresh()
    },
    ...(slots !== undefined && { load: () => slots.load() }),
  }
}

const slotMaps = new WeakMap<IoredisClient, SlotMap>()

/** The slots of a cluster, if the client does not show those that it knows. */
function fallbackSlotMap(client: IoredisClient): SlotMap | undefined {
  if (client.nodes === undefined || Array.isArray(client.slots)) return undefined
  let slots = slotMaps.get(client)
  if (slots === undefined) {
    slots = new SlotMap({
      querySlots: async () => normalise(await client.call('CLUSTER', 'SLOTS')),
      fallbackHost: client.nodes()[0]?.options.host ?? '',
      mapAddress: (address) => applyNatMap(client, address),
    })
    slotMaps.set(client, slots)
  }
  return slots
}

/** Translates an address by the option `natMap`. */
function applyNatMap({ options: { natMap } }: IoredisClient, address: string): string {
  const node = typeof natMap === 'function' ? natMap(address) : natMap?.[address]
  return node === undefined || node === null ? address : `${node.host}:${String(node.port)}`
}

/** The node of a cluster that has a key; the client itself where it is none, or does not know. */
export function nodeFor(client: IoredisClient, key: string): IoredisClient {
  return connectedNodeAt(client, addressOf(client, key))
}

/** The address of the primary that has a key, in a cluster. */
export function addressOf(client: IoredisClient, key: string): string {
  const slots = fallbackSlotMap(client)
  return slots === undefined ? (client.slots?.[slotOf(key)]?.[0] ?? '') : slots.addressOf(key)
}

/** The addresses of a cluster's primaries; anywhere else where the client is connected, or is to be. */
export function primariesOf(client: IoredisClient): readonly string[] {
  if (client.nodes === undefined) return [connectedAddress(client)]
  const primaries = new Set(
    fallbackSlotMap(client)?.addresses ?? client.slots?.flatMap((addresses) => addresses?.slice(0, 1) ?? []),
  )
  return primaries.size === 0 ? [''] : [...primaries]
}

/** Where a client connects to first, for messages. Empty: it does not tell. */
export function seedAddressOf(client: IoredisClient): string {
  const { sentinels } = client.options
  if (Array.isArray(sentinels)) return `Sentinels ${formatNodes(sentinels)}`
  if (client.nodes === undefined) return connectedAddress(client)
  return formatNodes(client.startupNodes ?? client.nodes().map(({ options }) => options))
}

function formatNodes(list: readonly unknown[]): string {
  return list.map(formatNode).join(', ')
}

/** Reads a node in any form that ioredis accepts: an address, a port, or an object with both. */
function formatNode(node: unknown): string {
  if (typeof node === 'number') return `localhost:${String(node)}`
  if (typeof node === 'string') return withoutSecrets(node)
  const { host = 'localhost', port = 6_379 } = (node ?? {}) as IoredisOptions
  return `${host}:${String(port)}`
}

/**
 * The node of a cluster at an address; throws where there is no link to it, since any other node would give another
 * answer. The client itself where it is no cluster, or the address is not known.
 */
export function connectedNodeAt(client: IoredisClient, address: string): IoredisClient {
  if (client.nodes === undefined) return client
  const node = address === '' ? client : nodeAt(client, address)
  if (node === undefined || DISCONNECTED_STATUSES.has(node.status)) throw noConnection(address)
  return node
}

function connectedAddress({ options, stream }: IoredisClient): string {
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
