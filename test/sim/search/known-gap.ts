/**
 * Recognizes the gap in node-redis 5.9 that docs/clients.md describes. The client ignores the failure of its handshake,
 * calls the closed connection ready, and never reconnects.
 *
 * Only that cause counts, and it excuses no violation. The process is killed, as its operator would have to do, and all
 * checks go on as after any other kill.
 */
import type { EventEmitter } from 'node:events'

export const KNOWN_GAP = 'node-redis 5.9 never reconnected after a reset during its handshake'
/** Longer than the client's longest pause before it reconnects. */
const RECONNECT_MS = 3_000

/** Calls `onGap` if the client becomes ready on a connection that has failed, and then opens no other. */
export function watchForKnownGap(client: object, onGap: () => void): void {
  let hasFailed = false
  let timer: NodeJS.Timeout | undefined
  ;(client as EventEmitter)
    .on('connect', () => {
      hasFailed = false
      clearTimeout(timer)
    })
    .on('error', () => (hasFailed = true))
    .on('ready', () => {
      if (hasFailed) timer = setTimeout(onGap, RECONNECT_MS)
    })
}
