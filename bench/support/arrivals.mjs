// Makes planned calls on time, whether or not earlier ones have ended.
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'

/** A process that is behind its plan reads replies after this many calls. */
const CALLS_PER_TURN = 10

/**
 * Resolves after the last arrival, with the promises to await. The calls of a burst run `callers` at a time.
 * @template {{ at: number }} Call
 * @param {Call[]} calls
 * @param {{ now: () => number, callers: number }} options
 * @param {(call: Call, now: () => number) => Promise<void>} makeCall
 * @returns {Promise<Promise<void>[]>}
 */
export async function startCalls(calls, { now, callers }, makeCall) {
  const burst = calls.filter(({ at }) => at === 0)
  const remaining = burst.values()
  const running = Array.from({ length: Math.min(callers, burst.length) }, async () => {
    for (const call of remaining) await makeCall(call, now)
  })
  for (const [i, call] of calls.slice(burst.length).entries()) {
    if (i % CALLS_PER_TURN === 0) await nextTurn()
    while (call.at > now()) await sleep(Math.max(1, Math.ceil(call.at - now())))
    running.push(makeCall(call, now))
  }
  return running
}
