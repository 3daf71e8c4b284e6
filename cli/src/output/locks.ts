import type { Holder, JobStatus, LockInUse, Waiter } from 'holdfast'
import { formatDuration } from './text.ts'

/** The column headings for the table of locks whose rows `terminalRow` builds. */
export const LOCK_HEADINGS = ['NAME', 'TYPE', 'HELD BY', 'FOR', 'TTL', 'WAITING']

/**
 * Matches an owner's UUID or a permit's id. Captures the first eight hex digits, which tables show as an
 * abbreviation.
 */
const LONG_ID_PATTERN = /^([\da-f]{8})[\da-f:-]{24,}/

/** Returns the table cells for one lock when stdout is not a terminal. Scripts parse these columns. */
export function pipedRow(lock: LockInUse): readonly string[] {
  return [lock.name, lock.type, formatHolders(lock), ...numericColumns(lock)]
}

/**
 * Returns the table cells for one lock on a terminal. Unlike `pipedRow`, this shortens ids. It also shows the
 * lock type that the holder reports, such as `leader`, instead of the type under which the lock is stored.
 */
export function terminalRow(lock: LockInUse): readonly string[] {
  const holder =
    lock.holders[0]?.process === undefined
      ? formatHolders(lock).replace(LONG_ID_PATTERN, '$1…')
      : formatHolders(lock)
  return [lock.name, acquiredAs(lock), holder, ...numericColumns(lock)]
}

/**
 * Returns the kind of lock that the first holder says it acquired, such as `leader`. If the holder has not
 * recorded that in the store, returns the type of the stored lock.
 */
export function acquiredAs({ type, holders }: LockInUse): string {
  return holders[0]?.acquiredAs ?? type
}

/** Formats a process as `name@host, pid 412`, or returns the owner if the process is unknown. */
export function describeProcess({
  process,
  owner,
  detached,
}: Pick<JobStatus, 'process'> & Pick<Waiter, 'owner'> & Pick<Holder, 'detached'>): string {
  if (detached === true) return 'a detached lease'
  if (process === undefined) return owner ?? 'an unknown process'
  const { name, host, pid } = process
  return `${name === undefined ? '' : `${name}@`}${host}, pid ${String(pid)}`
}

/**
 * Formats how long a lock has been held or waited for. Returns an empty string if the start time is unknown.
 * Holders and waiters write that time to the store only after a second or two.
 */
export function formatElapsed({ since }: Pick<Holder | Waiter, 'since'>): string {
  return since === undefined ? '' : formatDuration(Date.now() - since)
}

function formatHolders({ holders: [first, ...others] }: LockInUse): string {
  if (first === undefined) return ''
  return others.length === 0
    ? describeProcess(first)
    : `${describeProcess(first)} and ${String(others.length)} more`
}

function numericColumns({ holders: [first], remaining, queue }: LockInUse): readonly string[] {
  return [first === undefined ? '' : formatElapsed(first), formatDuration(remaining), String(queue.length)]
}
