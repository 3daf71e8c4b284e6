import type { Clock } from '../../../util/clock.js'
import type { ClockReading } from '../../../engine/facts.js'
import type { Connections } from '../connections/connections.js'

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
