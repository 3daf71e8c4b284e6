/** Helpers for querying one server, which return errors as values so that the doctor can report them. */
import type { Clock } from '../../../util/clock.ts'
import { messageOf } from '../../../util/errors.ts'
import type { ProbeResult, ClockReading } from '../../../engine/facts.ts'
import type { RawReply } from '../clients/adapter.ts'

/** Sends a command to one server and resolves to its reply or its error message. Never rejects. */
export type ServerQuery = (...command: readonly string[]) => Promise<ProbeResult<RawReply>>

/** Wraps `send`, which may reject, in a {@link ServerQuery}. */
export function createQuery(send: (command: readonly string[]) => Promise<RawReply>): ServerQuery {
  return async (...command) => {
    try {
      return { value: await send(command) }
    } catch (error) {
      return { why: messageOf(error) }
    }
  }
}

/**
 * Measures the offset of the server's clock from the local one, assuming that TIME ran halfway through the
 * round trip.
 */
export async function readClock(query: ServerQuery, clock: Clock): Promise<ProbeResult<ClockReading>> {
  const startMs = clock.now()
  const wallStartMs = clock.wall()
  const reply = await query('TIME')
  const roundTripMs = clock.now() - startMs
  if ('why' in reply) return reply
  const [seconds, micros] = Array.isArray(reply.value) ? (reply.value as readonly RawReply[]) : []
  const serverMs = Number(seconds) * 1_000 + Number(micros) / 1_000
  if (Number.isNaN(serverMs)) return { why: 'the reply to TIME is not a timestamp' }
  // Envoy answers from its own clock, and counts the microseconds from 1970.
  if (Number(micros) >= 1_000_000) return { why: 'a proxy answered in its place' }
  return { value: { offsetMs: serverMs - (wallStartMs + roundTripMs / 2), uncertaintyMs: roundTripMs / 2 } }
}
