/** Arithmetic on time spans. */
export interface Span {
  readonly from: number
  readonly to: number
}

/** Returns the intersection of two spans. It is empty (`to` ≤ `from`) if they do not overlap. */
export function intersection(a: Span, b: Span): Span {
  return { from: Math.max(a.from, b.from), to: Math.min(a.to, b.to) }
}

/** Whether two spans overlap or touch. */
export function intersects(a: Span, b: Span): boolean {
  const { from, to } = intersection(a, b)
  return to >= from
}

/** Returns the length of the part of `span` that none of `others` covers. */
export function lengthOutside(span: Span, others: readonly Span[]): number {
  let length = 0
  let position = span.from
  const overlapping = others.filter(({ from, to }) => from < span.to && to > span.from)
  for (const other of overlapping.sort((a, b) => a.from - b.from)) {
    length += Math.max(0, Math.min(other.from, span.to) - position)
    position = Math.max(position, other.to)
  }
  return length + Math.max(0, span.to - position)
}

/** Returns the length of the part of `span` that at least one of `others` covers. */
export function lengthInside(span: Span, others: readonly Span[]): number {
  return Math.max(0, span.to - span.from) - lengthOutside(span, others)
}

/** Sorts spans by their start, and merges those that overlap or touch. */
export function mergeSpans(spans: readonly Span[]): Span[] {
  const merged: Span[] = []
  for (const span of [...spans].sort((a, b) => a.from - b.from)) {
    const last = merged.at(-1)
    if (last === undefined || last.to < span.from) merged.push(span)
    else merged[merged.length - 1] = { from: last.from, to: Math.max(last.to, span.to) }
  }
  return merged
}

/** The time at which `ms` have passed since `start`, not counting the pauses. */
export function addRunningTime(start: number, ms: number, pauses: readonly Span[]): number {
  let end = start + ms
  for (const { from, to } of mergeSpans(pauses.filter((pause) => pause.to > start))) {
    if (from >= end) break
    end += to - Math.max(from, start)
  }
  return end
}

/** A stall of at least this length can delay replies as a fault does. */
const LONG_STALL_MS = 100

export function isLongStall({ from, to }: Span): boolean {
  return to - from >= LONG_STALL_MS
}

const BUCKET_MS = 1_000

/** Indexes items in one-second buckets, so that range queries do not scan the whole history. */
export class SpanIndex<T> {
  readonly #buckets = new Map<number, T[]>()
  readonly #spanOf: (item: T) => Span

  /** Items without an end are indexed only up to `end`. */
  constructor(items: Iterable<T>, spanOf: (item: T) => Span, end: number) {
    this.#spanOf = spanOf
    for (const item of items) {
      const { from, to } = spanOf(item)
      for (let bucket = bucketOf(from); bucket <= bucketOf(Math.min(to, end)); bucket++) {
        const others = this.#buckets.get(bucket)
        if (others === undefined) this.#buckets.set(bucket, [item])
        else others.push(item)
      }
    }
  }

  /** Returns the items that overlap or touch `span`. */
  during(span: Span): T[] {
    const matches = new Set<T>()
    for (let bucket = bucketOf(span.from); bucket <= bucketOf(span.to); bucket++)
      for (const item of this.#buckets.get(bucket) ?? [])
        if (intersects(this.#spanOf(item), span)) matches.add(item)
    return [...matches]
  }
}

function bucketOf(ms: number): number {
  return Math.floor(ms / BUCKET_MS)
}

/** Returns the value below which the fraction `share` of the values lies. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? NaN
}
