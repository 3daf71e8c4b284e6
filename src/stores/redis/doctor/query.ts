/** Questions to one server, whose refusals are answers, too. */
import type { Clock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import type { Asked, ClockReading } from '../../../engine/facts.js'
import type { RawReply } from '../clients/adapter.js'

/** Asks one server; never rejects. */
export type Ask = (...command: readonly string[]) => Promise<Asked<RawReply>>

/** Asks by `send`, which may reject. */
export function asking(send: (command: readonly string[]) => Promise<RawReply>): Ask {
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
export async function readClock(ask: Ask, clock: Clock): Promise<Asked<ClockReading>> {
  const before = clock.now()
  const wallBefore = clock.wall()
  const reply = await ask('TIME')
  const tookMs = clock.now() - before
  if ('why' in reply) return reply
  const [seconds, micros] = Array.isArray(reply.value) ? (reply.value as readonly RawReply[]) : []
  const serverMs = Number(seconds) * 1_000 + Number(micros) / 1_000
  if (Number.isNaN(serverMs)) return { why: 'an answer that is no time' }
  return { value: { offsetMs: serverMs - (wallBefore + tookMs / 2), uncertaintyMs: tookMs / 2 } }
}
