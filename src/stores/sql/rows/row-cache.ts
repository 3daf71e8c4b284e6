import type { KeyState } from '../../../engine/model/state.js'
import { FOREVER_MS, type CachedText, type Cells, type RowId } from '../dialects/dialect.js'

/** A row as this process last read or wrote it. The times in `state` are those of the database's clock. */
export interface KnownRow extends CachedText {
  readonly state: KeyState
  /** The monotonic time by which the value will have expired, unless it is renewed. */
  readonly expiresMs: number
  /** The monotonic time until which the entry is used. */
  readonly keptUntilMs: number
}

const FIRST_LIMIT = 1_000
/** A text from this length on is worth comparing versions on the server, instead of reading it again. */
const LARGE_TEXT = 1_000
/** How long a large text is kept at least. */
export const LARGE_KEPT_MS = 10_000

/** Whether a row's text is large enough to be cached. */
export function isLarge({ text }: Pick<Cells, 'text'>): boolean {
  return text.length >= LARGE_TEXT
}

/**
 * Until when a row is worth remembering, by the database's clock. Parts that never expire, such as a token, do not count:
 * they would keep an entry for every name that was ever used.
 */
export function worthUntil({ untilMs, goneMs }: Pick<Cells, 'untilMs' | 'goneMs'>): number {
  if (goneMs < FOREVER_MS) return goneMs
  return untilMs < FOREVER_MS ? untilMs : 0
}

/** A cache of rows that are in use. A statement that relies on an entry has the database compare its version. */
export class KnownRows {
  readonly #rows = new Map<RowId, KnownRow>()
  #limit = FIRST_LIMIT

  get(id: RowId, nowMs: number): KnownRow | undefined {
    const known = this.#rows.get(id)
    return known !== undefined && known.keptUntilMs > nowMs ? known : undefined
  }

  set(id: RowId, row: KnownRow, nowMs: number): void {
    if (row.keptUntilMs > nowMs) this.#rows.set(id, row)
    else this.#rows.delete(id)
    if (this.#rows.size < this.#limit) return
    for (const [other, { keptUntilMs }] of this.#rows) if (keptUntilMs <= nowMs) this.#rows.delete(other)
    this.#limit = Math.max(FIRST_LIMIT, 2 * this.#rows.size)
  }

  forget(id: RowId): void {
    this.#rows.delete(id)
  }
}
