/** Questions to one server, whose refusals are answers, too. */
import type { Clock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import type { Asked, ClockReading } from '../../../engine/facts.js'
import type { RawReply } from '../clients/adapter.js'

/** Asks one server; never rejects. */
export type ServerQuery = (...command: readonly string[]) => Promise<Asked<RawReply>>

/** Asks by `send`, which may reject. */
export function createQuery(send: (command: readonly string[]) => Promise<RawReply>): ServerQuery {
  return async (...command) => {
    try {
      return { value: await send(command) }
    } catch (error) {
      return { why: messageOf(error) }
    }
  }
}

/** What an error says. */
export function messageOf(error: unknown): string {
  return isError(error) ? error.message : String(error)
}

/** Compares the server's clock with ours. */
export async function readClock(query: ServerQuery, clock: Clock): Promise<Asked<ClockReading>> {
  const startMs = clock.now()
  const wallStartMs = clock.wall()
  const reply = await query('TIME')
  const roundTripMs = clock.now() - startMs
  if ('why' in reply) return reply
  const [seconds, micros] = Array.isArray(reply.value) ? (reply.value as readonly RawReply[]) : []
  const serverMs = Number(seconds) * 1_000 + Number(micros) / 1_000
  if (Number.isNaN(serverMs)) return { why: 'an answer that is no time' }
  return { value: { offsetMs: serverMs - (wallStartMs + roundTripMs / 2), uncertaintyMs: roundTripMs / 2 } }
}
