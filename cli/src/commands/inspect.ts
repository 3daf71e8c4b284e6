import type { Holdfast, LockInUse } from 'holdfast'
import { inspecting, type Place } from '../connection.js'
import { allLocks, findLock, notHeld } from '../find-lock.js'
import { acquiredAs, LOCK_HEADS, pipedRow, sinceWhen, terminalRow, who } from '../output/locks.js'
import { note, print } from '../output/print.js'
import { printRows, tableText } from '../output/table.js'
import { json, quoted, span, visible } from '../output/text.js'

/** The options of every command that prints a result. */
export interface LookOptions extends Place {
  readonly json?: true
}

/** Lists the held locks. */
export async function list(pattern: string | undefined, options: LookOptions): Promise<void> {
  const locks = await inspecting(options, (holdfast) => allLocks(holdfast, pattern))
  if (locks.length === 0) note(noMatch(pattern))
  else if (options.json === true) for (const lock of locks) print(json(lock))
  else if (process.stdout.isTTY) print(tableText(LOCK_HEADS, locks.map(terminalRow)))
  else printRows(locks.map(pipedRow))
}

/** Shows one lock with its holders and waiters. @throws Exit if it is free */
export async function show(name: string, options: LookOptions): Promise<void> {
  const lock = await inspecting(options, async (holdfast, where) => {
    const found = await findLock(holdfast, name)
    if (found === undefined) throw notHeld(name, where)
    return { ...found, token: await tokenOf(holdfast, found) }
  })
  if (options.json === true) print(json(lock))
  else if (process.stdout.isTTY) showOnTerminal(lock, lock.token)
  else showPiped(lock)
}

function noMatch(pattern: string | undefined): string {
  if (pattern === undefined) return 'No locks are held'
  const hint = pattern.endsWith('*') ? '' : `. Patterns match whole names: try ${quoted(`${pattern}*`)}`
  return `No held lock matches ${quoted(pattern)}${hint}`
}

/** The term or fencing token, unless the holder is known to have none. */
async function tokenOf(holdfast: Holdfast, { name, type, holders }: LockInUse): Promise<number | undefined> {
  const [holder] = holders
  // Until the holder has published its kind, any lock that is stored like a leader may be one.
  const kinds = holder?.acquiredAs === undefined ? ['lock', 'fairLock'] : ['leader', 'fencedLock']
  if (!kinds.includes(holder?.acquiredAs ?? type)) return undefined
  // An ACL user who needs no fenced locks may not read their tokens.
  const current = await holdfast
    .leader(name)
    .current()
    .catch(() => undefined)
  return current?.owner === holder?.owner && current?.token !== 0 ? current?.token : undefined
}

function tokenSuffix({ holders }: LockInUse, token: number | undefined): string {
  if (token === undefined) return ''
  const kind = holders[0]?.acquiredAs
  return `, ${kind === undefined ? 'latest term' : kind === 'leader' ? 'term' : 'token'} ${String(token)}`
}

function rowsOf({ holders, queue }: LockInUse): readonly (readonly [string, string, string, string])[] {
  return [
    ...holders.map((holder) => ['holds', who(holder), sinceWhen(holder), holder.owner] as const),
    ...queue.map((waiter) => ['waits', who(waiter), sinceWhen(waiter), waiter.owner ?? ''] as const),
  ]
}

/** An owner has over 50 characters, so it gets its own line to fit 80 columns. */
function showOnTerminal(lock: LockInUse, token: number | undefined): void {
  const ttl = lock.remaining === Infinity ? 'no TTL' : `TTL ${span(lock.remaining)} unless renewed`
  print(`${visible(lock.name)} (${acquiredAs(lock)})${tokenSuffix(lock, token)}, ${ttl}`)
  for (const [role, process, duration, owner] of rowsOf(lock)) {
    print(`${role}  ${visible(process)}${duration === '' ? '' : `, for ${duration}`}`)
    if (owner !== '' && owner !== process) print(`       owner ${visible(owner)}`)
  }
}

/** Scripts parse this format. */
function showPiped(lock: LockInUse): void {
  const ttl =
    lock.remaining === Infinity
      ? 'held without a time limit'
      : `free in ${span(lock.remaining)} if nobody renews it`
  print(`${visible(lock.name)} (${lock.type}), ${ttl}`)
  printRows(rowsOf(lock))
}
