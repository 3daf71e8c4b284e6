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

/** Returns the length of the part of `span` that none of `coveringSpans` covers. */
export function lengthOutside(span: Span, coveringSpans: readonly Span[]): number {
  let uncoveredMs = 0
  let coveredUntil = span.from
  const overlappingSpans = coveringSpans.filter(({ from, to }) => from < span.to && to > span.from)
  for (const coveringSpan of overlappingSpans.sort((a, b) => a.from - b.from)) {
    uncoveredMs += Math.max(0, Math.min(coveringSpan.from, span.to) - coveredUntil)
    coveredUntil = Math.max(coveredUntil, coveringSpan.to)
  }
  return uncoveredMs + Math.max(0, span.to - coveredUntil)
}

/** Returns the length of the part of `span` that at least one of `coveringSpans` covers. */
export function lengthInside(span: Span, coveringSpans: readonly Span[]): number {
  return Math.max(0, span.to - span.from) - lengthOutside(span, coveringSpans)
}

/** Sorts spans by their start, and merges those that overlap or touch. */
export function mergeSpans(spans: readonly Span[]): Span[] {
  const mergedSpans: Span[] = []
  for (const span of [...spans].sort((a, b) => a.from - b.from)) {
    const previousSpan = mergedSpans.at(-1)
    if (previousSpan === undefined || previousSpan.to < span.from) mergedSpans.push(span)
    else
      mergedSpans[mergedSpans.length - 1] = {
        from: previousSpan.from,
        to: Math.max(previousSpan.to, span.to),
      }
  }
  return mergedSpans
}

/** Returns the time at which `runningMs` have elapsed since `start`, if the clock stops during `pauses`. */
export function addRunningTime(start: number, runningMs: number, pauses: readonly Span[]): number {
  let endsAt = start + runningMs
  for (const { from, to } of mergeSpans(pauses.filter((pause) => pause.to > start))) {
    if (from >= endsAt) break
    endsAt += to - Math.max(from, start)
  }
  return endsAt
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

  /** Indexes `items` by their time spans. A span that is still open is indexed only up to the time `end`. */
  constructor(items: Iterable<T>, spanOf: (item: T) => Span, end: number) {
    this.#spanOf = spanOf
    for (const item of items) {
      const { from, to } = spanOf(item)
      for (let bucket = bucketOf(from); bucket <= bucketOf(Math.min(to, end)); bucket++) {
        const bucketItems = this.#buckets.get(bucket)
        if (bucketItems === undefined) this.#buckets.set(bucket, [item])
        else bucketItems.push(item)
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

function bucketOf(timeMs: number): number {
  return Math.floor(timeMs / BUCKET_MS)
}
