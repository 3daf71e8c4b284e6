/**
 * The model of a lock as a queue of sequence-numbered entries, for stores that order entries themselves, such as
 * ZooKeeper.
 *
 * - A caller appends an entry, and holds the lock as soon as no earlier entry blocks it.
 * - Any earlier entry blocks a `lock` or `write` entry. A `read` entry is blocked only by entries that are not reads.
 * - Entries with the same sequence number do not block each other. A writer uses this to take the read lock as well.
 */

/** The kind of access that a queue entry is waiting for or holds. */
export type QueueEntryKind = 'lock' | 'read' | 'write' | 'permit' | 'reservation'

/** An entry in the queue of a lock or semaphore. */
export interface QueueEntry {
  /** The entry's unique id, which is never reused. */
  readonly id: string
  readonly kind: QueueEntryKind
  /**
   * The sequence number, a signed 32-bit integer. It gives the order of arrival, unless the store's counter
   * has overflowed (see {@link isSequenceOverflowed}).
   */
  readonly sequence: number
}

/** The status of an entry: it is missing (`gone`), holds the lock (`first`), or waits `behind` another entry. */
export type EntryStatus<Entry extends QueueEntry> = 'gone' | 'first' | { readonly behind: Entry }

/**
 * The blocking rules. `IS_BLOCKED_BY[kind](earlierKind)` is true if an entry of `kind` must wait for an
 * earlier entry of `earlierKind`. A permit never waits for one particular entry, since only the number of
 * holders limits it.
 */
const IS_BLOCKED_BY: Readonly<Record<QueueEntryKind, (earlierKind: QueueEntryKind) => boolean>> = {
  lock: () => true,
  write: () => true,
  read: (earlierKind) => earlierKind !== 'read',
  permit: () => false,
  reservation: () => false,
}

/**
 * Whether a sequence number is unusable for ordering because ZooKeeper's 32-bit counter has run out. Once the
 * counter reaches 2^31 − 1, each new node gets that same number, or a negative number if several nodes are
 * created concurrently.
 */
export function isSequenceOverflowed(sequence: number): boolean {
  return sequence < 0 || sequence === 2 ** 31 - 1
}

/** Whether one sequence number precedes another, allowing for 32-bit wraparound. */
export function isBefore(left: number, right: number): boolean {
  return ((left - right) | 0) < 0
}

/**
 * Returns whether an entry is missing, holds the lock or must wait. For a waiting entry, the result names the
 * nearest earlier entry that blocks it. Watching only that entry avoids waking all waiters on each release.
 */
export function entryStatus<Entry extends QueueEntry>(
  entries: readonly Entry[],
  id: string,
): EntryStatus<Entry> {
  const own = entries.find((entry) => entry.id === id)
  if (own === undefined) return 'gone'
  let behind: Entry | undefined
  for (const entry of entries) {
    if (!isBefore(entry.sequence, own.sequence) || !IS_BLOCKED_BY[own.kind](entry.kind)) continue
    if (behind === undefined || isBefore(behind.sequence, entry.sequence)) behind = entry
  }
  return behind === undefined ? 'first' : { behind }
}

/**
 * Returns the earliest entry, which holds the lock. If a writer also holds the read lock, it returns the write entry.
 */
export function firstEntry<Entry extends QueueEntry>(entries: readonly Entry[]): Entry | undefined {
  return entries.reduce<Entry | undefined>(
    (first, entry) => (first === undefined || compareEntries(entry, first) < 0 ? entry : first),
    undefined,
  )
}

/**
 * Orders entries by sequence number. If a write entry and a read entry have the same number, the write entry
 * comes first. The first entry thus shows whether the lock is held for writing.
 */
function compareEntries(left: QueueEntry, right: QueueEntry): number {
  return (left.sequence - right.sequence) | 0 || Number(isRead(left)) - Number(isRead(right))
}

function isRead({ kind }: QueueEntry): boolean {
  return kind === 'read'
}

/** Splits the entries into those that hold the lock and those that wait, each in queue order. */
export function holdersAndWaiters<Entry extends QueueEntry>(
  entries: readonly Entry[],
): {
  readonly holding: readonly Entry[]
  readonly waiting: readonly Entry[]
} {
  const sortedEntries = [...entries].sort(compareEntries)
  const [first] = sortedEntries
  const firstExclusiveEntry = sortedEntries.find(({ kind }) => kind !== 'read')
  const holding: Entry[] = []
  const waiting: Entry[] = []
  for (const entry of sortedEntries) {
    const possibleBlocker = entry.kind === 'read' ? firstExclusiveEntry : first
    const isWaiting = possibleBlocker !== undefined && isBefore(possibleBlocker.sequence, entry.sequence)
    ;(isWaiting ? waiting : holding).push(entry)
  }
  return { holding, waiting }
}
