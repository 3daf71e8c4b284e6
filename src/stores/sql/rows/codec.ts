/**
 * A state as it stands in a row. The value's own end is a column and not part of the text, so that a renewal need not touch that.
 * Tokens, numbers, permits and queues have no end. Times are milliseconds on the database's clock.
 */
import { RequestRecords } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type FairQueue, type KeyState, type LatchRound } from '../../../engine/model/state.js'
import { FOREVER_MS, MAX_EXPIRY_MS, type RowColumns } from '../dialects/dialect.js'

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
const UNRELATED_DATA: KeyState = { ...FREE, value: { kind: 'foreign', hash: false } }

/** The columns for a state. */
export function encode(state: KeyState): RowColumns {
  const { value, expiresAtMs } = state
  if (isEmpty(state)) return { untilMs: 0, goneMs: 0, doc: '' }
  const untilMs = value === undefined ? 0 : toColumnMs(expiresAtMs)
  return {
    untilMs,
    goneMs: Math.max(untilMs, latestAuxiliaryExpiry(state)),
    doc: JSON.stringify(toDoc(state)),
  }
}

/** The state that a row says. */
export function decode({ untilMs, doc: text }: Omit<RowColumns, 'goneMs'>): KeyState {
  if (text === '') return FREE
  const doc = parseDoc(text)
  if (doc === undefined) return UNRELATED_DATA
  const value = decodeValue(doc)
  return {
    value,
    expiresAtMs:
      value === undefined || neverExpires(untilMs, doc) ? Infinity : Math.min(untilMs, MAX_EXPIRY_MS),
    tombstones: new Map(doc.t),
    ...(doc.f === undefined ? {} : { token: doc.f }),
    ...(doc.h === undefined ? {} : { holds: new Map(doc.h) }),
    ...(doc.q === undefined ? {} : { fair: { owners: doc.q[0], deadlines: new Map(doc.q[1]) } }),
    ...(doc.n === undefined ? {} : { requests: decodeRequests(doc.n) }),
    ...(doc.o === undefined
      ? {}
      : { round: { id: doc.o[0] ?? undefined, undone: doc.o[1], endMs: doc.o[2] } }),
    ...(doc.p === undefined ? {} : { permits: new Map(doc.p) }),
    ...(doc.v === undefined ? {} : { reservation: decodeReservation(doc.v) }),
  }
}

/** Release c80bc81 writes the longest lease as `FOREVER_MS`. A reader's own end shows that, and other readers must not shorten it. */
function neverExpires(untilMs: number, { h: holds = [] }: Doc): boolean {
  return untilMs === FOREVER_MS && holds.every(([, endMs]) => endMs < FOREVER_MS)
}

function toColumnMs(endMs: number): number {
  return endMs === Infinity ? FOREVER_MS : Math.min(MAX_EXPIRY_MS, Math.ceil(endMs))
}

function decodeReservation([id, waitedMs, permits, endMs]: NonNullable<Doc['v']>): KeyState['reservation'] {
  return { id, waitedMs, permits, endMs }
}

function latestAuxiliaryExpiry(state: KeyState): number {
  const { tombstones, token, holds, fair, requests, round, permits, reservation } = state
  if (token !== undefined || fair !== undefined || (permits?.size ?? 0) > 0) return FOREVER_MS
  let latestMs = Math.max(round?.endMs ?? 0, reservation?.endMs ?? 0)
  for (const endMs of tombstones.values()) latestMs = Math.max(latestMs, endMs)
  for (const endMs of holds?.values() ?? []) latestMs = Math.max(latestMs, endMs)
  for (const [, { endMs }] of requests ?? []) latestMs = Math.max(latestMs, endMs)
  return toColumnMs(latestMs)
}

/** `JSON.stringify` omits the parts that are undefined. */
function toDoc(state: KeyState): Record<keyof Doc, unknown> {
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
    q: fair && encodeQueue(fair),
    n: requests && encodeRequests(requests),
    o: round && encodeRound(round),
    p: pairsOf(permits),
    v: reservation && encodeReservation(reservation),
  }
}

function pairsOf(map: ReadonlyMap<string, number> | undefined): Pairs<number> | undefined {
  return map === undefined || map.size === 0 ? undefined : [...map]
}

function encodeRequests(requests: RequestRecords): Doc['n'] {
  const entries = Array.from(requests, ([request, { note, endMs }]) => [request, [note, endMs]] as const)
  return entries.length === 0 ? undefined : entries
}

function encodeReservation({ id, waitedMs, permits, endMs }: NonNullable<KeyState['reservation']>): Doc['v'] {
  return [id, waitedMs, permits, endMs]
}

function decodeValue({ l, m, c, r, w }: Doc): KeyState['value'] {
  if (l !== undefined) return { kind: 'lock', counts: new Map(l) }
  if (m !== undefined) return { kind: 'mutex', owner: m }
  if (c !== undefined) return { kind: 'count', count: c }
  if (r !== undefined) return { kind: 'read-write', mode: 'read', counts: new Map(r) }
  return w === undefined ? undefined : { kind: 'read-write', mode: 'write', counts: new Map(w) }
}

function encodeQueue({ owners, deadlines }: FairQueue): NonNullable<Doc['q']> {
  return [owners, [...deadlines]]
}

function encodeRound({ id, undone, endMs }: LatchRound): NonNullable<Doc['o']> {
  return [id ?? null, undone, endMs]
}

function decodeRequests(entries: NonNullable<Doc['n']>): RequestRecords {
  return entries.reduce(
    (records, [request, [note, endMs]]) => records.with(request, { note, endMs }),
    new RequestRecords(),
  )
}

/** Every text of ours is an object; its parts are what this file has written. */
function parseDoc(text: string): Doc | undefined {
  try {
    const doc: unknown = JSON.parse(text)
    return typeof doc === 'object' && doc !== null && !Array.isArray(doc) ? doc : undefined
  } catch {
    return undefined
  }
}
