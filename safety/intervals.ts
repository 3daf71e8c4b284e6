/** Arithmetic on spans of time. */
export interface Span {
  readonly from: number
  readonly to: number
}

/** What two spans have in common; empty (`to` ≤ `from`) when nothing. */
export function common(a: Span, b: Span): Span {
  return { from: Math.max(a.from, b.from), to: Math.min(a.to, b.to) }
}

/** Whether they have at least a moment in common. */
export function meets(a: Span, b: Span): boolean {
  const { from, to } = common(a, b)
  return to >= from
}

/** How much of a span is in none of the others. */
export function lengthOutside(span: Span, others: readonly Span[]): number {
  let length = 0
  let at = span.from
  const near = others.filter(({ from, to }) => from < span.to && to > span.from)
  for (const other of near.sort((a, b) => a.from - b.from)) {
    length += Math.max(0, Math.min(other.from, span.to) - at)
    at = Math.max(at, other.to)
  }
  return length + Math.max(0, span.to - at)
}

/** How much of a span is in at least one of the others. */
export function lengthInside(span: Span, others: readonly Span[]): number {
  return Math.max(0, span.to - span.from) - lengthOutside(span, others)
}

/** The spans by their beginning, those that touch each other as one. */
export function joined(spans: readonly Span[]): Span[] {
  const found: Span[] = []
  for (const span of [...spans].sort((a, b) => a.from - b.from)) {
    const last = found.at(-1)
    if (last === undefined || last.to < span.from) found.push(span)
    else found[found.length - 1] = { from: last.from, to: Math.max(last.to, span.to) }
  }
  return found
}

/** The time at which `ms` have passed since `start`, not counting the pauses. */
export function afterRunning(start: number, ms: number, pauses: readonly Span[]): number {
  let end = start + ms
  for (const { from, to } of joined(pauses.filter((pause) => pause.to > start))) {
    if (from >= end) break
    end += to - Math.max(from, start)
  }
  return end
}

/** A process that did not run for so long may have missed replies, as in a fault. */
const LONG_STALL_MS = 100

export function isLong({ from, to }: Span): boolean {
  return to - from >= LONG_STALL_MS
}

const DAY_MS = 1_000

/** Finds what was going on at some time without looking at all the rest: histories are long, and questions many. */
export class Calendar<T> {
  readonly #days = new Map<number, T[]>()
  readonly #spanOf: (item: T) => Span

  /** `end`: what goes on for ever is in no day after that. */
  constructor(items: Iterable<T>, spanOf: (item: T) => Span, end: number) {
    this.#spanOf = spanOf
    for (const item of items) {
      const { from, to } = spanOf(item)
      for (let day = dayOf(from); day <= dayOf(Math.min(to, end)); day++) {
        const others = this.#days.get(day)
        if (others === undefined) this.#days.set(day, [item])
        else others.push(item)
      }
    }
  }

  /** What has at least a moment in common with a span. */
  during(span: Span): T[] {
    const found = new Set<T>()
    for (let day = dayOf(span.from); day <= dayOf(span.to); day++)
      for (const item of this.#days.get(day) ?? []) if (meets(this.#spanOf(item), span)) found.add(item)
    return [...found]
  }
}

function dayOf(ms: number): number {
  return Math.floor(ms / DAY_MS)
}

/** The value below which the part `share` of the values lies. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? NaN
}
