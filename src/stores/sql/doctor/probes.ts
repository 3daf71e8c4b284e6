import type { Clock } from '../../../util/clock.js'
import type { ClockReading } from '../../../engine/facts.js'
import type { Connections } from '../connections/connections.js'
import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../../util/timeouts.js'
import type { SqlDriver } from '../connections/driver.js'
import { LINK_ERRORS, PostgresLink, PROOF_MS, type Tell } from '../notifications/listen-connection.js'

const READINGS = 3

/** Compares the database's clock with ours, and takes the reading that is the surest. `statement` gives its milliseconds since 1970. */
export async function readClock(
  connections: Connections,
  clock: Clock,
  statement: string,
): Promise<ClockReading> {
  const readings: ClockReading[] = []
  while (readings.length < READINGS) readings.push(await readOnce(connections, clock, statement))
  return readings.reduce((best, one) => (one.uncertaintyMs < best.uncertaintyMs ? one : best))
}

async function readOnce(connections: Connections, clock: Clock, text: string): Promise<ClockReading> {
  let [sentMs, wallMs] = [0, 0]
  // The time for which a connection was waited for says nothing.
  const onSend = (): void => {
    sentMs = clock.now()
    wallMs = clock.wall()
  }
  const { rows } = await connections.run({ text, values: [], onSend })
  const halfMs = (clock.now() - sentMs) / 2
  const databaseMs = Number(rows[0]?.[0])
  if (Number.isNaN(databaseMs)) throw new Error('an answer that is no time')
  return { offsetMs: databaseMs - (wallMs + halfMs), uncertaintyMs: halfMs }
}

/** How the message is sent. */
export interface Messenger {
  /** Who listens for all waiters. */
  readonly listener: SqlDriver
  /** Sends an empty message over a connection for statements, as a release does. */
  readonly tell: Tell
  readonly limitMs: number
}

/** Listens for a moment, as waiters do, which a message to itself has to prove. Answers whether that arrived; rejects if it cannot listen. */
export async function sendMessage({ listener, tell, limitMs }: Messenger): Promise<boolean> {
  const channel = `hf_${randomUUID().replaceAll('-', '')}`
  const nothing = (): void => undefined
  const link = new PostgresLink(listener, { onMessage: nothing, onDrop: nothing }, tell)
  try {
    await withTimeout(limitMs, link.ready, true)
    await withTimeout(limitMs + PROOF_MS, link.subscribe(channel), true)
    return true
  } catch (error) {
    if (LINK_ERRORS.isRefusal(error)) return false
    throw error
  } finally {
    // A pooler keeps the connection, and what it listens to, for others.
    await withTimeout(limitMs, link.unsubscribe(channel), true).catch(nothing)
    link.close()
  }
}
