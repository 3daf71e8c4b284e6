/** Processes that take turns on one lock, with a caller each, on any store. */
import type { Contender } from '../contenders/index.mjs'
import type { Participants } from './contest.js'
import { judge, proveExclusion, proveWaiting, type Contest } from './judge.js'

const START_MS = 30
const PATIENCE_MS = 1_500

export interface TurnsOptions {
  readonly url: string
  readonly processes: number
  /** How long each hold lasts. The caller pauses for half as long, then waits for the next hold to end. */
  readonly holdMs: number
  readonly sliceMs: number
  /** Reads the server's command count. If omitted, commands are not counted. */
  readonly commands?: () => Promise<number>
}

let lockCount = 0

/**
 * Runs and analyses one round. Rejects if two callers held the lock at once, or if the processes did not
 * wait.
 */
export async function takeTurns(
  participants: Participants,
  contender: Contender,
  { url, processes, holdMs, sliceMs, commands = () => Promise.resolve(0) }: TurnsOptions,
): Promise<Contest> {
  await participants.open(processes, { contender, url })
  const before = await commands()
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_MS
  const [from, to] = [beginAt + holdMs, beginAt + holdMs + sliceMs]
  const common = { callers: 1, holdMs, restMs: holdMs / 2 }
  const times = { beginAt, endAt: to, patienceMs: PATIENCE_MS }
  const notes = await participants.run(processes, {
    ...common,
    ...times,
    names: [`bench:turns:${++lockCount}`],
  })
  const sent = { commands: (await commands()) - before, micros: 0 }
  await participants.close(processes)
  const found = judge(notes, { ...common, ...sent, processes, locks: 1, sliceMs, from, to })
  proveExclusion(found)
  if (processes > 1) proveWaiting(found, sliceMs)
  return found
}
