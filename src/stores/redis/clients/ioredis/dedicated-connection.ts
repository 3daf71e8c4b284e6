import { hostAndPort } from '../replies.js'
import type { IoredisClient } from './client.js'
import { nodeAt } from './topology.js'

/** For connections of our own: nothing queued, nothing sent again, every promise settled when the link drops. */
export const DEDICATED_OPTIONS = {
  lazyConnect: true,
  keyPrefix: '',
  monitor: false,
  enableOfflineQueue: false,
  maxRetriesPerRequest: 0,
  autoResubscribe: false,
  autoResendUnfulfilledCommands: false,
} as const

/**
 * For a connection of our own that is used until it breaks. It asks for no notices of maintenance: with one the client would
 * change its connection without a word, and WAIT on the new one counts replicas that have confirmed nothing. Whoever uses it
 * notices that it is silent: only they know how long WAIT may take.
 */
export const NO_RECONNECT_OPTIONS: typeof DEDICATED_OPTIONS & {
  readonly retryStrategy: null
  readonly maintNotifications: 'disabled'
  readonly socketTimeout: undefined
} = { ...DEDICATED_OPTIONS, retryStrategy: null, maintNotifications: 'disabled', socketTimeout: undefined }

/** Opens a connection of our own, which does not keep the process alive. Rejects with what went wrong at last. */
export async function connectDedicated(client: IoredisClient): Promise<void> {
  let lastError: unknown
  client.on('error', (error: unknown) => {
    lastError = error
  })
  const unref = (): void => {
    client.stream?.unref?.()
  }
  // The socket is made a little later; an address that does not answer shall not keep the process alive.
  setImmediate(unref)
  try {
    await client.connect()
  } catch (error) {
    throw lastError ?? error
  }
  unref()
}

/**
 * A connection of our own with the settings of the client, to a node of a cluster by its address. The cluster's own
 * connections to its nodes serve as patterns, since only they know what leads to a node (names, certificates).
 */
export function duplicateTo(client: IoredisClient, address: string, overrides: object): IoredisClient {
  if (client.nodes === undefined) return client.duplicate(overrides)
  const node = nodeAt(client, address)
  if (node !== undefined) return node.duplicate({ ...overrides, readOnly: false })
  const [other] = client.nodes()
  if (other === undefined) throw new Error('No node of the cluster is known yet')
  // A node may have its own TLS settings, such as its name for SNI.
  const { natMap } = client.options
  const tls = typeof natMap === 'function' ? natMap(address)?.tls : undefined
  return other.duplicate({ ...overrides, ...hostAndPort(address), ...(tls && { tls }), readOnly: false })
}
