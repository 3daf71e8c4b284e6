import { systemClock } from '../../../../util/clock.js'
import type { IoredisClient, IoredisOptions } from './client.js'
import { ONE_LINK } from './dedicated-connection.js'
import type { LastTrouble } from '../shared/last-error.js'

const AT_MOST_EVERY_MS = 1_000

const askedAtMs = new WeakMap<IoredisClient, number>()

/**
 * Finds out by a connection of our own why a client has none. Without a listener for errors it tells nobody, and a cluster
 * says of a node only that the connection was closed, as it says of Sentinels.
 */
export function askWhy(client: IoredisClient, trouble: LastTrouble): void {
  const nowMs = systemClock.now()
  const original = client.nodes === undefined ? client : client.nodes()[0]
  if (original === undefined || nowMs - (askedAtMs.get(client) ?? -Infinity) < AT_MOST_EVERY_MS) return
  askedAtMs.set(client, nowMs)
  const note = (error: unknown): void => {
    trouble.note(error)
  }
  tryOnce(original.duplicate({ ...ONE_LINK, sentinelRetryStrategy: null }), note)
  const sentinel = toSentinel(client.options)
  if (sentinel !== undefined) tryOnce(original.duplicate({ ...ONE_LINK, ...sentinel }), note)
}

function tryOnce(attempt: IoredisClient, note: (error: unknown) => void): void {
  attempt.on('sentinelError', note)
  attempt.on('error', note)
  setImmediate(() => attempt.stream?.unref?.())
  attempt
    .connect()
    .catch(note)
    .finally(() => {
      attempt.disconnect()
    })
}

/** How to get to the first of the Sentinels itself: by way of them the client tells of no reason but that the connection is closed. */
function toSentinel(options: IoredisOptions): object | undefined {
  const { sentinels, sentinelUsername = null, sentinelPassword = null, sentinelTLS: tls } = options
  if (!Array.isArray(sentinels)) return undefined
  const { host, port = 26_379 } = sentinels[0] as IoredisOptions
  return { host, port, tls, username: sentinelUsername, password: sentinelPassword, db: 0, sentinels: null }
}

/** Whether the client keeps its errors to itself. */
export function isMute(client: IoredisClient): boolean {
  return (
    client.isCluster === true ||
    client.listenerCount('error') === 0 ||
    Array.isArray(client.options.sentinels)
  )
}
