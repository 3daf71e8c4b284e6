import type { Clock } from '../../../util/clock.js'
import type { ClockReading } from '../../../engine/facts.js'
import type { Connections } from '../connections/connections.js'
import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../../util/timeouts.js'
import type { SqlDriver } from '../connections/driver.js'
import {
  LISTEN_ERRORS,
  ListenConnection,
  PROBE_TIMEOUT_MS,
  type SendProbe,
} from '../notifications/listen-connection.js'

const CLOCK_READINGS = 3

/** Compares the database's clock with ours, and takes the reading that is the surest. `statement` gives its milliseconds since 1970. */
export async function readClock(
  connections: Connections,
  clock: Clock,
  statement: string,
): Promise<ClockReading> {
  const readings: ClockReading[] = []
  while (readings.length < CLOCK_READINGS) readings.push(await readOnce(connections, clock, statement))
  return readings.reduce((best, one) => (one.uncertaintyMs < best.uncertaintyMs ? one : best))
}

async function readOnce(connections: Connections, clock: Clock, text: string): Promise<ClockReading> {
  let [sentAtMs, wallMs] = [0, 0]
  // The time for which a connection was waited for says nothing.
  const onSend = (): void => {
    sentAtMs = clock.now()
    wallMs = clock.wall()
  }
  const { rows } = await connections.run({ text, values: [], onSend })
  const halfRoundTripMs = (clock.now() - sentAtMs) / 2
  const databaseMs = Number(rows[0]?.[0])
  if (Number.isNaN(databaseMs)) throw new Error('an result that is no time')
  return { offsetMs: databaseMs - (wallMs + halfRoundTripMs), uncertaintyMs: halfRoundTripMs }
}

/** How the message is sent. */
export interface NotificationProbe {
  /** Who listens for all waiters. */
  readonly listener: SqlDriver
  /** Sends an empty message over a connection for statements, as a release does. */
  readonly notify: SendProbe
  readonly timeoutMs: number
}

/** Listens for a moment, as waiters do, which a message to itself has to prove. Answers whether that arrived; rejects if it cannot listen. */
export async function probeNotifications({
  listener,
  notify,
  timeoutMs,
}: NotificationProbe): Promise<boolean> {
  const channel = `hf_${randomUUID().replaceAll('-', '')}`
  const ignore = (): void => undefined
  const connection = new ListenConnection(listener, { onMessage: ignore, onDrop: ignore }, notify)
  try {
    await withTimeout(timeoutMs, connection.ready, true)
    await withTimeout(timeoutMs + PROBE_TIMEOUT_MS, connection.subscribe(channel), true)
    return true
  } catch (error) {
    if (LISTEN_ERRORS.isRefusal(error)) return false
    throw error
  } finally {
    // A pooler keeps the connection, and what it listens to, for others.
    await withTimeout(timeoutMs, connection.unsubscribe(channel), true).catch(ignore)
    connection.close()
  }
}
