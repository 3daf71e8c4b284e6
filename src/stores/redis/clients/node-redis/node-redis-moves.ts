import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { NodeRedisClient } from './client.js'

const MOVED = 'node-redis:connection:handoff'

/**
 * Calls back when a client of node-redis has gone over to another connection, since its server moves: it subscribes nothing there,
 * and emits no event. Told by version 6, and by 5 from 5.12 on. Returns how to stop.
 */
export function onMove(client: NodeRedisClient, listener: () => void): () => void {
  const { _clientId: own } = client
  const heard = (message: unknown): void => {
    const { clientId } = message as { readonly clientId?: unknown }
    // A client that does not tell its name may be meant: subscribing once more does no harm.
    if (own === undefined || clientId === own) listener()
  }
  subscribe(MOVED, heard)
  return () => {
    unsubscribe(MOVED, heard)
  }
}
