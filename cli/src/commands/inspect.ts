import type { Holdfast, LockInUse } from 'holdfast'
import { withInspection, type StoreOptions } from '../connection.ts'
import { listLocks, findLock, notHeldError } from '../find-lock.ts'
import {
  acquiredAs,
  LOCK_HEADINGS,
  pipedRow,
  formatElapsed,
  terminalRow,
  describeProcess,
} from '../output/locks.ts'
import { logIfInteractive, print } from '../output/print.ts'
import { withScanNotice } from '../output/scan-notice.ts'
import { printRows, formatTable } from '../output/table.ts'
import { formatJson, quoted, formatDuration, escapeUnprintable } from '../output/text.ts'

/** The options of every command that prints a result. */
export interface OutputOptions extends StoreOptions {
  readonly json?: true
}

/** Lists the held locks. */
export async function list(pattern: string | undefined, options: OutputOptions): Promise<void> {
  const locks = await withInspection(options, (holdfast) => withScanNotice(listLocks(holdfast, pattern)))
  if (locks.length === 0) logIfInteractive(noMatchMessage(pattern))
  else if (options.json === true) for (const lock of locks) print(formatJson(lock))
  else if (process.stdout.isTTY) print(formatTable(LOCK_HEADINGS, locks.map(terminalRow)))
  else printRows(locks.map(pipedRow))
}

/** Shows one lock with its holders and waiters. @throws Exit if the lock is free */
export async function show(name: string, options: OutputOptions): Promise<void> {
  const lock = await withInspection(options, async (holdfast, storeDescription) => {
    const heldLock = await withScanNotice(findLock(holdfast, name))
    if (heldLock === undefined) throw await notHeldError(holdfast, name, storeDescription)
    return { ...heldLock, token: await readToken(holdfast, heldLock) }
  })
  if (options.json === true) print(formatJson(lock))
  else if (process.stdout.isTTY) showOnTerminal(lock, lock.token)
  else showPiped(lock)
}

function noMatchMessage(pattern: string | undefined): string {
  if (pattern === undefined) return 'No locks are held'
  const hint = pattern.endsWith('*') ? '' : `. Patterns match whole names: try ${quoted(`${pattern}*`)}`
  return `No held lock matches ${quoted(pattern)}${hint}`
}

/** Reads the holder's term number or fencing token. Returns undefined if it has none or the read fails. */
async function readToken(
  holdfast: Holdfast,
  { name, type, holders }: LockInUse,
): Promise<number | undefined> {
  const [holder] = holders
  // Only leader elections and fenced locks have a token. Both are stored like ordinary locks, and only the
  // holder's `acquiredAs` metadata identifies them. If that metadata is not published yet, look up the token
  // for any plain or fair lock.
  const kindsWithToken = holder?.acquiredAs === undefined ? ['lock', 'fairLock'] : ['leader', 'fencedLock']
  if (!kindsWithToken.includes(holder?.acquiredAs ?? type)) return undefined
  // Ignore errors. A Redis user that never uses fenced locks may lack permission to read the token's key.
  const currentLeader = await holdfast
    .leader(name)
    .current()
    .catch(() => undefined)
  return currentLeader?.owner === holder?.owner && currentLeader?.token !== 0
    ? currentLeader?.token
    : undefined
}

function tokenSuffix({ holders }: LockInUse, token: number | undefined): string {
  if (token === undefined) return ''
  const kind = holders[0]?.acquiredAs
  return `, ${kind === undefined ? 'latest term' : kind === 'leader' ? 'term' : 'token'} ${String(token)}`
}

function holderAndWaiterRows({
  holders,
  queue,
}: LockInUse): readonly (readonly [string, string, string, string])[] {
  return [
    ...holders.map(
      (holder) => ['holds', describeProcess(holder), formatElapsed(holder), holder.owner] as const,
    ),
    ...queue.map(
      (waiter) => ['waits', describeProcess(waiter), formatElapsed(waiter), waiter.owner ?? ''] as const,
    ),
  ]
}

/**
 * Prints a lock in readable form. An owner id has over 50 characters, so it gets its own line to fit 80
 * columns.
 */
function showOnTerminal(lock: LockInUse, token: number | undefined): void {
  const ttl = lock.remaining === Infinity ? 'no TTL' : `TTL ${formatDuration(lock.remaining)} unless renewed`
  print(`${escapeUnprintable(lock.name)} (${acquiredAs(lock)})${tokenSuffix(lock, token)}, ${ttl}`)
  for (const [role, process, duration, owner] of holderAndWaiterRows(lock)) {
    print(`${role}  ${escapeUnprintable(process)}${duration === '' ? '' : `, for ${duration}`}`)
    if (owner !== '' && owner !== process) print(`       owner ${escapeUnprintable(owner)}`)
  }
}

/** Prints a lock in the stable format that scripts parse. */
function showPiped(lock: LockInUse): void {
  const ttl =
    lock.remaining === Infinity
      ? 'held without a time limit'
      : `free in ${formatDuration(lock.remaining)} if nobody renews it`
  print(`${escapeUnprintable(lock.name)} (${lock.type}), ${ttl}`)
  printRows(holderAndWaiterRows(lock))
}
