/** The idempotency record of one request: its result, and when the record expires. */
export interface RequestRecord {
  /** The result: a decimal number, such as the change to the counter, or a keyword such as `ended`. */
  readonly note: string
  readonly endMs: number
}

/** An immutable group of records, with the latest expiry among them. */
interface Segment {
  readonly records: ReadonlyMap<string, RequestRecord>
  readonly endMs: number
}

/**
 * An immutable map from request ids to idempotency records, with amortised logarithmic insertion.
 *
 * The records are kept in segments, the oldest and largest first. A new record starts a segment, which is merged with
 * the preceding ones while they are no larger (the logarithmic method of Bentley and Saxe).
 */
export class RequestRecords implements Iterable<readonly [request: string, record: RequestRecord]> {
  readonly #segments: readonly Segment[]
  /** Records that expire at or before this time are treated as absent. */
  readonly #nowMs: number

  constructor(segments: readonly Segment[] = [], nowMs: number = -Infinity) {
    this.#segments = segments
    this.#nowMs = nowMs
  }

  /** Whether no records are stored. */
  get empty(): boolean {
    return this.#segments.length === 0
  }

  /** Returns the recorded result of a request, or undefined if it has no unexpired record. */
  get(request: string): string | undefined {
    for (let i = this.#segments.length - 1; i >= 0; i--) {
      const record = this.#segments[i]?.records.get(request)
      if (record !== undefined) return record.endMs > this.#nowMs ? record.note : undefined
    }
    return undefined
  }

  /** Returns a copy with this record, which replaces any earlier record of the request. */
  with(request: string, record: RequestRecord): RequestRecords {
    const segments = [...this.#segments]
    let newestSegment: Segment = { records: new Map([[request, record]]), endMs: record.endMs }
    for (
      let previousSegment = segments.at(-1);
      previousSegment !== undefined;
      previousSegment = segments.at(-1)
    ) {
      if (previousSegment.records.size > newestSegment.records.size) break
      segments.pop()
      // Drop expired records only when merging into the oldest segment. A record in a newer segment hides any
      // older record of the same request, and dropping it would make that older record visible again.
      newestSegment = merge([previousSegment, newestSegment], segments.length === 0 ? this.#nowMs : -Infinity)
    }
    return new RequestRecords([...segments, newestSegment], this.#nowMs)
  }

  /** Returns a copy without the records that have expired by `nowMs`. */
  at(nowMs: number): RequestRecords {
    if (nowMs <= this.#nowMs) return this
    // Drop expired segments only from the oldest end. Dropping a newer segment could expose an outdated
    // record of the same request in an older segment.
    const firstUnexpiredIndex = this.#segments.findIndex(({ endMs }) => endMs > nowMs)
    return new RequestRecords(firstUnexpiredIndex < 0 ? [] : this.#segments.slice(firstUnexpiredIndex), nowMs)
  }

  *[Symbol.iterator](): Iterator<readonly [string, RequestRecord]> {
    const seenRequestIds = new Set<string>()
    for (const { records } of [...this.#segments].reverse())
      for (const [request, record] of records) {
        if (!seenRequestIds.has(request) && record.endMs > this.#nowMs) yield [request, record]
        seenRequestIds.add(request)
      }
  }
}

/** Merges two segments and drops expired records. For the same request, the newer segment wins. */
function merge([older, newer]: readonly [Segment, Segment], nowMs: number): Segment {
  const records = new Map<string, RequestRecord>()
  for (const [request, record] of older.records)
    if (record.endMs > nowMs && !newer.records.has(request)) records.set(request, record)
  for (const [request, record] of newer.records) if (record.endMs > nowMs) records.set(request, record)
  let endMs = -Infinity
  for (const record of records.values()) endMs = Math.max(endMs, record.endMs)
  return { records, endMs }
}
