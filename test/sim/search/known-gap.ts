/**
 * Recognizes the two ways in which a user's node-redis 5.9 client stops for good after a reset: see docs/stores/client-limits.md.
 *
 * Only these causes count, and they excuse no violation. The process is killed, as its operator would have to do, and all
 * checks go on as after any other kill.
 */
import type { EventEmitter } from 'node:events'

export const KNOWN_GAPS = {
  /** It ignores the failure of the handshake, and calls the closed connection ready. */
  handshake: 'node-redis 5.9 never reconnected after a reset during its handshake',
  /** It writes the command to the closed socket, and then gives it a reply that the next handshake waits for. */
  lostCommand: 'node-redis 5.9 never became ready after a reset in the turn in which it was given a command',
}
/** Longer than the client's longest pause before it reconnects. */
export const GAP_CONFIRMED_MS = 3_000
/** The client writes its commands in the next turn of the event loop, which is simulated as 0.001 ms. */
const SAME_TURN_MS = 0.002

type Client = EventEmitter & { readonly isReady: boolean; sendCommand: (...args: unknown[]) => unknown }

/** Calls `onGap` if one of the causes occurs, and the client does not recover. */
export function watchForKnownGaps(rawClient: object, onGap: (gap: string) => void): void {
  const client = rawClient as Client
  const { sendCommand } = client
  let queuedMs = -Infinity
  let hasFailed = false
  let hasLostCommand = false
  let timer: NodeJS.Timeout | undefined
  const suspect = (gap: string | false) => {
    clearTimeout(timer)
    if (gap !== false) timer = setTimeout(onGap, GAP_CONFIRMED_MS, gap)
  }
  client.sendCommand = function (...args) {
    if (client.isReady) queuedMs = performance.now()
    return sendCommand.apply(this, args)
  }
  client
    .on('error', () => {
      hasFailed = true
      hasLostCommand = performance.now() - queuedMs < SAME_TURN_MS
    })
    .on('connect', () => {
      hasFailed = false
      suspect(hasLostCommand && KNOWN_GAPS.lostCommand)
    })
    .on('ready', () => suspect(hasFailed && KNOWN_GAPS.handshake))
}
