/**
 * Places in a line. Whoever wants a lock takes a place at its end, and has the lock as soon as nobody before is in the way.
 * Stores that order their entries by themselves need no other rules.
 */

/** What a place was taken for. */
export type QueueEntryKind = 'lock' | 'read' | 'write' | 'permit' | 'reservation'

/** A place, as a store shows it. */
export interface QueueEntry {
  /** Never used for another place. */
  readonly id: string
  readonly kind: QueueEntryKind
  /** The sequence number, a signed 32-bit integer. It gives the order of arrival unless it {@link isExhausted}. */
  readonly sequence: number
}

/** How a place stands: it is not there, it has the lock, or it waits for another one. */
export type EntryStatus<P extends QueueEntry> = 'gone' | 'first' | { readonly behind: P }

/** Who is in the way of whom: readers wait for writers only. Permits are counted, and nobody stands behind a certain one. */
const IN_THE_WAY: Readonly<Record<QueueEntryKind, (before: QueueEntryKind) => boolean>> = {
  lock: () => true,
  write: () => true,
  read: (before) => before !== 'read',
  permit: () => false,
  reservation: () => false,
}

/**
 * Whether a sequence number was issued after the counter had reached its end, and so says nothing about order. ZooKeeper's
 * counter stays at 2^31 − 1: later nodes repeat that number, or get a negative one if their creation overlaps with another.
 */
export function isExhausted(number: number): boolean {
  return number < 0 || number === 2 ** 31 - 1
}

/** Whether one number comes before another. Neither their size nor their text tells that. */
export function isBefore(one: number, other: number): boolean {
  return ((one - other) | 0) < 0
}

/** How the place with this id stands. Whoever waits watches the nearest one in the way, and nobody else: so each end wakes one. */
export function entryStatus<P extends QueueEntry>(places: readonly P[], id: string): EntryStatus<P> {
  const mine = places.find((place) => place.id === id)
  if (mine === undefined) return 'gone'
  let behind: P | undefined
  for (const place of places) {
    if (!isBefore(place.sequence, mine.sequence) || !IN_THE_WAY[mine.kind](place.kind)) continue
    if (behind === undefined || isBefore(behind.sequence, place.sequence)) behind = place
  }
  return behind === undefined ? 'first' : { behind }
}

/** Whoever has the lock, and the writer of one who also reads. */
export function firstEntry<P extends QueueEntry>(places: readonly P[]): P | undefined {
  return places.reduce<P | undefined>(
    (first, place) => (first === undefined || orderOf(place, first) < 0 ? place : first),
    undefined,
  )
}

/** A writer goes before the reader beside it, so that the first says what the lock is held for. */
function orderOf(one: QueueEntry, other: QueueEntry): number {
  return (one.sequence - other.sequence) | 0 || Number(isRead(one)) - Number(isRead(other))
}

function isRead({ kind }: QueueEntry): boolean {
  return kind === 'read'
}

/** The places in their order: those that have the lock, and those that wait. */
export function holdersAndWaiters<P extends QueueEntry>(
  places: readonly P[],
): {
  readonly holding: readonly P[]
  readonly waiting: readonly P[]
} {
  const line = [...places].sort(orderOf)
  const [first] = line
  const firstAlone = line.find(({ kind }) => kind !== 'read')
  const holding: P[] = []
  const waiting: P[] = []
  for (const place of line) {
    const before = place.kind === 'read' ? firstAlone : first
    const waits = before !== undefined && isBefore(before.sequence, place.sequence)
    ;(waits ? waiting : holding).push(place)
  }
  return { holding, waiting }
}

/** Measures for how long no holder of a shared object has left. */
export class HolderStallTimer {
  #ids: readonly string[] | undefined
  #sinceMs = 0

  /** Records the current holders, and returns the time since one was last found missing. */
  observe(holders: readonly QueueEntry[], nowMs: number): number {
    const ids = new Set(holders.map(({ id }) => id))
    if (this.#ids?.every((id) => ids.has(id)) !== true) this.#sinceMs = nowMs
    this.#ids = [...ids]
    return nowMs - this.#sinceMs
  }
}
