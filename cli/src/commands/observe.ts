import { WrongTypeError, type CurrentLeader, type Holdfast } from 'holdfast'
import { withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { findLock } from '../find-lock.ts'
import { interruptible } from '../interruptible.ts'
import { describeProcess } from '../output/locks.ts'
import { print } from '../output/print.ts'
import { withScanNotice } from '../output/scan-notice.ts'
import { formatJson, quoted, escapeUnprintable } from '../output/text.ts'
import { reportDelays } from '../output/warnings.ts'
import type { OutputOptions } from './inspect.ts'

/** Prints the current leader, then prints a line whenever the leader changes. Runs until interrupted. */
export async function observe(name: string, options: OutputOptions): Promise<void> {
  const format = options.json === true ? formatLeaderJson : formatLeaderText
  const printLeaders = (holdfast: Holdfast): Promise<void> =>
    interruptible(async (signal) => {
      reportDelays()
      for await (const leader of holdfast.leader(name).observe({ signal })) print(format(leader))
    }).catch(async (error: unknown) => {
      if (!(error instanceof WrongTypeError)) throw error
      const type = (await withScanNotice(findLock(holdfast, name)))?.type ?? 'another kind of object'
      throw new Exit(EXIT_CODES.unavailable, `${quoted(name)} is not an election: it is stored as ${type}`)
    })
  // Poll instead of subscribing, so that the command stays read-only. On PostgreSQL, a subscriber writes to
  // the lock's row and creates it if necessary.
  await withInspection(options, printLeaders, { subscriber: 'off' })
}

function formatLeaderJson(leader: CurrentLeader | undefined): string {
  return formatJson(leader === undefined ? null : { ...leader, time: Date.now() })
}

function formatLeaderText(leader: CurrentLeader | undefined): string {
  const time = new Date().toISOString()
  if (leader === undefined) return `${time}  nobody leads`
  // Check `acquiredAs` as well as the term number (`token`). An earlier election may have left a term number
  // under this name, although the current holder took a plain lock.
  const { token, acquiredAs = 'leader' } = leader
  const isLeader = token > 0 && (acquiredAs === 'leader' || acquiredAs === 'fencedLock')
  const role = isLeader ? `leads, term ${String(token)}` : 'holds a plain lock, and is not a leader'
  return `${time}  ${escapeUnprintable(describeProcess(leader))} ${role}`
}
