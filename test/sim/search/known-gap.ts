/**
 * Recognizes the way in which a user's node-redis 5.9 client stops for good after a reset: see docs/stores/client-limits.md.
 *
 * Only this cause counts, and it excuses no violation. The process is killed, as its operator would have to do, and all
 * checks go on as after any other kill.
 */
import type { EventEmitter } from 'node:events'

export const KNOWN_GAPS = {
  /** It ignores the failure of the handshake, and calls the closed connection ready. */
  handshake: 'node-redis 5.9 never reconnected after a reset during its handshake',
}
/** Longer than the client's longest pause before it reconnects. */
export const GAP_CONFIRMED_MS = 3_000

/** Calls `onGap` if the cause occurs, and the client does not recover. */
export function watchForKnownGaps(rawClient: object, onGap: (gap: string) => void): void {
  const client = rawClient as EventEmitter
  let hasFailed = false
  let timer: NodeJS.Timeout | undefined
  client
    .on('error', () => (hasFailed = true))
    .on('connect', () => {
      hasFailed = false
      clearTimeout(timer)
    })
    .on('ready', () => {
      if (hasFailed) timer = setTimeout(onGap, GAP_CONFIRMED_MS, KNOWN_GAPS.handshake)
    })
}
