/** Runs processes that take turns holding one lock, with one caller per process. Works on any store. */
import type { Contender } from '../contenders/index.mjs'
import type { Participants } from './contention.ts'
import { analyzeRound, verifyExclusion, verifyWaiting, type ContentionResult } from './timeline.ts'

const START_DELAY_MS = 30
const DRAIN_TIMEOUT_MS = 1_500

export interface TurnsOptions {
  readonly url: string
  readonly processes: number
  /**
   * How long each caller holds the lock. After releasing, the caller pauses for half this time and then
   * requests the lock again.
   */
  readonly holdMs: number
  readonly sliceMs: number
}

let lockCount = 0

/**
 * Runs and analyses one benchmark round. Rejects if two callers held the lock at once, or if too few
 * acquisitions had to wait for another process.
 */
export async function takeTurns(
  participants: Participants,
  contender: Contender,
  { url, processes, holdMs, sliceMs }: TurnsOptions,
): Promise<ContentionResult> {
  await participants.open(processes, { contender, url })
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_DELAY_MS
  const [from, to] = [beginAt + holdMs, beginAt + holdMs + sliceMs]
  const workload = { callers: 1, holdMs, pauseMs: holdMs / 2 }
  const timingOptions = { beginAt, endAt: to, drainMs: DRAIN_TIMEOUT_MS }
  const timelines = await participants.run(processes, {
    ...workload,
    ...timingOptions,
    names: [`bench:turns:${++lockCount}`],
  })
  await participants.close(processes)
  const result = analyzeRound(timelines, { ...workload, processes, locks: 1, sliceMs, from, to })
  verifyExclusion(result)
  if (processes > 1) verifyWaiting(result, sliceMs)
  return result
}
