import type { Clock } from '../../../util/clock.ts'
import type { ClockReading } from '../../../engine/facts.ts'
import type { Connections } from '../connections/connections.ts'
import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../../util/timeouts.ts'
import type { SqlDriver } from '../connections/driver.ts'
import {
  NoNotificationsError,
  ListenConnection,
  PROBE_TIMEOUT_MS,
  type SendProbe,
} from '../notifications/listen-connection.ts'

const CLOCK_READING_COUNT = 3

/**
 * Measures the offset of the database's clock from ours, and returns the reading with the shortest round trip.
 * `statement` must return epoch milliseconds.
 */
export async function readClock(
  connections: Connections,
  clock: Clock,
  statement: string,
): Promise<ClockReading> {
  const readings: ClockReading[] = []
  while (readings.length < CLOCK_READING_COUNT)
    readings.push(await readClockOnce(connections, clock, statement))
  return readings.reduce((best, reading) => (reading.uncertaintyMs < best.uncertaintyMs ? reading : best))
}

async function readClockOnce(connections: Connections, clock: Clock, text: string): Promise<ClockReading> {
  let [sentAtMs, wallMs] = [0, 0]
  // Start timing when the statement is sent, so that waiting for a connection does not count as round-trip
  // time.
  const onSend = (): void => {
    sentAtMs = clock.now()
    wallMs = clock.wall()
  }
  const { rows } = await connections.run({ text, values: [], onSend })
  const halfRoundTripMs = (clock.now() - sentAtMs) / 2
  const databaseMs = Number(rows[0]?.[0])
  if (Number.isNaN(databaseMs)) throw new Error('the database did not return a valid time')
  return { offsetMs: databaseMs - (wallMs + halfRoundTripMs), uncertaintyMs: halfRoundTripMs }
}

/** What {@link probeNotifications} needs to send and receive a test notification. */
export interface NotificationProbe {
  /** The driver that opens the waiters' LISTEN connection. */
  readonly listener: SqlDriver
  /** Sends an empty notification over a pooled connection, in the same way as a lock release does. */
  readonly notify: SendProbe
  readonly timeoutMs: number
}

/**
 * Opens a LISTEN connection as waiters do, and resolves to whether a test notification arrives. Rejects if it cannot
 * listen.
 */
export async function probeNotifications({
  listener,
  notify,
  timeoutMs,
}: NotificationProbe): Promise<boolean> {
  const channel = `hf_${randomUUID().replaceAll('-', '')}`
  const ignore = (): void => undefined
  const connection = new ListenConnection(listener, { onMessage: ignore, onDrop: ignore }, notify)
  try {
    await withTimeout(2 * timeoutMs + PROBE_TIMEOUT_MS, connection.ready, true)
    await withTimeout(timeoutMs, connection.subscribe(channel), true)
    return true
  } catch (error) {
    if (error instanceof NoNotificationsError) return false
    throw error
  } finally {
    connection.close()
  }
}
