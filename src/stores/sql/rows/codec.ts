/**
 * A state as it stands in a row. The value's own end is a column and not part of the text, so that a renewal need not touch that.
 * Tokens, numbers, permits and queues have no end. Times are milliseconds on the database's clock.
 */
import { RequestRecords } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type FairQueue, type KeyState, type LatchRound } from '../../../engine/model/state.js'
import { FOREVER_MS, LATEST_MS, type Cells } from '../dialects/dialect.js'

type Pairs<T> = readonly (readonly [string, T])[]

/** The text, with short keys since each grant writes it. A second layout would begin with its number. */
interface Doc {
  /** Lock: owner → count. */
  readonly l?: Pairs<number>
  /** Mutex: its owner. */
  readonly m?: string
  /** Semaphore or latch: the number. */
  readonly c?: number
  /** Read/write lock: held for reading, or for writing. */
  readonly r?: Pairs<number>
  readonly w?: Pairs<number>
  /** Tombstones. */
  readonly t?: Pairs<number>
  /** The highest fencing token. */
  readonly f?: number
  /** The holds of readers. */
  readonly h?: Pairs<number>
  /** A fair lock's queue: its owners, and their deadlines. */
  readonly q?: readonly [readonly string[], Pairs<number>]
  /** Requests: note and end. */
  readonly n?: Pairs<readonly [string, number]>
  /** The round of a latch. */
  readonly o?: readonly [string | null, number, number]
  /** Permits that are out. */
  readonly p?: Pairs<number>
  /** A reservation, which has a row of its own: id, time waited, permits and end. */
  readonly v?: readonly [string, number, number, number]
}

/** Somebody else's text, or that of a later layout: nobody writes over it. */
const FOREIGN: KeyState = { ...FREE, value: { kind: 'foreign', hash: false } }

/** The columns for a state. */
export function encode(state: KeyState): Cells {
  const { value, expiresAtMs } = state
  if (isEmpty(state)) return { untilMs: 0, goneMs: 0, text: '' }
  const untilMs = value === undefined ? 0 : columnOf(expiresAtMs)
  return { untilMs, goneMs: Math.max(untilMs, endOfRest(state)), text: JSON.stringify(docOf(state)) }
}

/** The state that a row says. */
export function decode({ untilMs, text }: Omit<Cells, 'goneMs'>): KeyState {
  if (text === '') return FREE
  const doc = docIn(text)
  if (doc === undefined) return FOREIGN
  const value = valueIn(doc)
  return {
    value,
    expiresAtMs: value === undefined || isEndless(untilMs, doc) ? Infinity : Math.min(untilMs, LATEST_MS),
    tombstones: new Map(doc.t),
    ...(doc.f === undefined ? {} : { token: doc.f }),
    ...(doc.h === undefined ? {} : { holds: new Map(doc.h) }),
    ...(doc.q === undefined ? {} : { fair: { owners: doc.q[0], deadlines: new Map(doc.q[1]) } }),
    ...(doc.n === undefined ? {} : { requests: notesIn(doc.n) }),
    ...(doc.o === undefined
      ? {}
      : { round: { id: doc.o[0] ?? undefined, undone: doc.o[1], endMs: doc.o[2] } }),
    ...(doc.p === undefined ? {} : { permits: new Map(doc.p) }),
    ...(doc.v === undefined ? {} : { reservation: reservationIn(doc.v) }),
  }
}

/** Release c80bc81 writes the longest lease as `FOREVER_MS`. A reader's own end shows that, and other readers must not shorten it. */
function isEndless(untilMs: number, { h: holds = [] }: Doc): boolean {
  return untilMs === FOREVER_MS && holds.every(([, endMs]) => endMs < FOREVER_MS)
}

function columnOf(endMs: number): number {
  return endMs === Infinity ? FOREVER_MS : Math.min(LATEST_MS, Math.ceil(endMs))
}

function reservationIn([id, waitedMs, permits, endMs]: NonNullable<Doc['v']>): KeyState['reservation'] {
  return { id, waitedMs, permits, endMs }
}

function endOfRest(state: KeyState): number {
  const { tombstones, token, holds, fair, requests, round, permits, reservation } = state
  if (token !== undefined || fair !== undefined || (permits?.size ?? 0) > 0) return FOREVER_MS
  let latestMs = Math.max(round?.endMs ?? 0, reservation?.endMs ?? 0)
  for (const endMs of tombstones.values()) latestMs = Math.max(latestMs, endMs)
  for (const endMs of holds?.values() ?? []) latestMs = Math.max(latestMs, endMs)
  for (const [, { endMs }] of requests ?? []) latestMs = Math.max(latestMs, endMs)
  return columnOf(latestMs)
}

/** `JSON.stringify` omits the parts that are undefined. */
function docOf(state: KeyState): Record<keyof Doc, unknown> {
  const { value, tombstones, token, holds, fair, requests, round, permits, reservation } = state
  const mode = value?.kind === 'read-write' ? value.mode : undefined
  const counts = value !== undefined && 'counts' in value ? [...value.counts] : undefined
  return {
    l: mode === undefined ? counts : undefined,
    m: value?.kind === 'mutex' ? value.owner : undefined,
    c: value?.kind === 'count' ? value.count : undefined,
    r: mode === 'read' ? counts : undefined,
    w: mode === 'write' ? counts : undefined,
    t: pairsOf(tombstones),
    f: typeof token === 'number' ? token : undefined,
    h: pairsOf(holds),
    q: fair && queueParts(fair),
    n: requests && noteParts(requests),
    o: round && roundParts(round),
    p: pairsOf(permits),
    v: reservation && reservationParts(reservation),
  }
}

function pairsOf(map: ReadonlyMap<string, number> | undefined): Pairs<number> | undefined {
  return map === undefined || map.size === 0 ? undefined : [...map]
}

function noteParts(requests: RequestRecords): Doc['n'] {
  const noted = Array.from(requests, ([request, { note, endMs }]) => [request, [note, endMs]] as const)
  return noted.length === 0 ? undefined : noted
}

function reservationParts({ id, waitedMs, permits, endMs }: NonNullable<KeyState['reservation']>): Doc['v'] {
  return [id, waitedMs, permits, endMs]
}

function valueIn({ l, m, c, r, w }: Doc): KeyState['value'] {
  if (l !== undefined) return { kind: 'lock', counts: new Map(l) }
  if (m !== undefined) return { kind: 'mutex', owner: m }
  if (c !== undefined) return { kind: 'count', count: c }
  if (r !== undefined) return { kind: 'read-write', mode: 'read', counts: new Map(r) }
  return w === undefined ? undefined : { kind: 'read-write', mode: 'write', counts: new Map(w) }
}

function queueParts({ owners, deadlines }: FairQueue): NonNullable<Doc['q']> {
  return [owners, [...deadlines]]
}

function roundParts({ id, undone, endMs }: LatchRound): NonNullable<Doc['o']> {
  return [id ?? null, undone, endMs]
}

function notesIn(noted: NonNullable<Doc['n']>): RequestRecords {
  return noted.reduce(
    (notes, [request, [note, endMs]]) => notes.with(request, { note, endMs }),
    new RequestRecords(),
  )
}

/** Every text of ours is an object; its parts are what this file has written. */
function docIn(text: string): Doc | undefined {
  try {
    const doc: unknown = JSON.parse(text)
    return typeof doc === 'object' && doc !== null && !Array.isArray(doc) ? doc : undefined
  } catch {
    return undefined
  }
}
