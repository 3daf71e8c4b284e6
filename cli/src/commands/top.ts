import { setTimeout as sleep } from 'node:timers/promises'
import logUpdate from 'log-update'
import { UnavailableError, type LockInUse } from 'holdfast'
import { connected } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { interruptible } from '../interruptible.js'
import { Looks } from '../looks.js'
import { LOCK_HEADS, lockRow } from '../output/locks.js'
import { print, say } from '../output/print.js'
import { tableText } from '../output/table.js'
import { json, visible } from '../output/text.js'
import { allLocks, type LookOptions } from './look.js'

/** The title, the heads, the line of what is left out, and the prompt after the end. */
const OTHER_LINES = 4

/** A live table of what is held, with what most wait for on top; until Ctrl-C. */
export async function top(
  pattern: string | undefined,
  options: LookOptions & { readonly interval: number },
): Promise<void> {
  if (options.json !== true && !process.stdout.isTTY)
    throw new Exit(CODES.usage, 'top needs a terminal; elsewhere take top --json, or ls')
  await connected(options, {}, (holdfast) =>
    interruptible(async (signal) => {
      const looks = new Looks(options.json === true ? say : showOutage)
      while (!signal.aborted) {
        const found = await looks.outcomeOf(allLocks(holdfast, pattern))
        if (!(found instanceof UnavailableError)) showLocks(found, options)
        await sleep(options.interval * 1_000, undefined, { signal }).catch(() => undefined)
      }
      signal.throwIfAborted()
    }),
  ).finally(() => {
    logUpdate.done()
  })
}

function showLocks(found: readonly LockInUse[], options: LookOptions): void {
  const locks = [...found].sort((one, other) => other.queue.length - one.queue.length)
  if (options.json === true) print(json(locks))
  else logUpdate(screen(locks))
}

/** It takes the place of the table, which may no longer be true. */
function showOutage(message: string): void {
  logUpdate(visible(message))
}

function screen(locks: readonly LockInUse[]): string {
  const room = Math.max(1, (process.stdout.rows || 24) - OTHER_LINES)
  const waiting = locks.reduce((sum, { queue }) => sum + queue.length, 0)
  const title = `${String(locks.length)} held, ${String(waiting)} waiting, ${new Date().toLocaleTimeString()}`
  const shown = locks.slice(0, room)
  const more = locks.length > shown.length ? [`and ${String(locks.length - shown.length)} more`] : []
  const table = shown.length === 0 ? [] : [tableText(LOCK_HEADS, shown.map(lockRow))]
  return [title, ...table, ...more].join('\n')
}
