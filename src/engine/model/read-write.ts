/**
 * The read/write lock as a pure state machine: one hash with a mode, the counts of its owners, and a key with a
 * TTL of its own for each read hold. This is the specification, as for the lock.
 *
 *     free ──read.acquire──▶ read ──the last reader leaves──▶ free
 *      │                      ▲
 *      └─write.acquire──▶ write ──write.release──▶ free, or read while reads inside the write remain
 *
 * A read hold is there only with its field and its first hold key; the hash may be kept alive by others. When a
 * reader leaves, the hash lasts as long as the longest hold that remains. (With more than four other readers
 * the scripts may leave it a longer TTL, but never a shorter one.)
 */
import type {
  AcquireReply,
  ForceRequest,
  ForceReply,
  WrongTypeReply,
  InspectRequest,
  InspectReply,
  LeaveRequest,
  LeaveReply,
  ReadAcquire,
  ReleaseRequest,
  ReleaseReply,
  RenewResult,
  WriteAcquire,
} from '../operations.js'
import { FREE_LOCK, isHeldBack, RESERVED } from './reservation.js'
import {
  withoutExpired,
  withTombstone,
  withoutValue,
  isNonHash,
  withMinTtl,
  minHoldOwnerOf,
  ttlOf,
  withoutWake,
  type KeyState,
  type ReadWriteValue,
  type Transition,
} from './state.js'

const FOREIGN: WrongTypeReply = { outcome: 'foreign' }
const ALL = { hint: 'all' } as const
/** Waiters look by themselves after this time, and learn of a later end in time. */
const SOON_MS = 5_000

/** The field of an owner that writes. */
function writerOf(owner: string): string {
  return `${owner}:write`
}

/** The owner as its lease has it. */
function ownerOf(field: string): string {
  return field.replace(/:write$/, '')
}

/** What stands for an ended writer while the rest of its minimum hold lasts. */
function writeRestOf(owner: string): string {
  return `${owner}:00`
}

/** A writer's field; inside a transaction Redisson appends the id of that. */
function isWriter(field: string): boolean {
  return /:write(:[\da-f]+)?$/i.test(field)
}

/** The field of a writer, or of what is left of a minimum hold of one. */
function writes(field: string): boolean {
  return isWriter(field) || field.endsWith(':00')
}

/** Takes the lock for reading: alone, beside readers, or inside the writer's own hold; enters once more, or repeats. */
export function readAcquire(
  before: KeyState,
  operation: ReadAcquire,
  nowMs: number,
): Transition<AcquireReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const { owner, writer, count } = operation
  const value = valueOf(state)
  const held = value !== undefined && heldBy(state, owner) > 0
  if (!held && count > 1) return withoutWake(state, { outcome: 'lost' })
  if (!held && state.tombstones.has(owner)) return withoutWake(state, { outcome: 'dead' })
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const open = value?.mode !== 'write' || value.counts.has(writerOf(writer))
  if (!held && !open) return withoutWake(state, busy(state, value, nowMs))
  // A reader leaves room for other readers. A read inside a write is a re-entry.
  const isNew = !held && value?.mode !== 'write'
  if (isNew && isHeldBack(state, operation, { spare: 1, idle: value === undefined }))
    return withoutWake(state, RESERVED)
  return { state: withHold(state, operation, nowMs), reply: { outcome: 'granted' }, wake: false }
}

/** Leaves one read hold of several; the hash's TTL stays. */
export function readLeave(
  before: KeyState,
  operation: LeaveRequest<string>,
  nowMs: number,
): Transition<LeaveReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const { owner, count } = operation
  const held = heldBy(state, owner)
  if (held === 0) return withoutWake(state, absent(state))
  if (held <= count) return withoutWake(state, { outcome: 'kept' })
  const holds = new Map(state.holds)
  for (let i = held; i > count; i -= 1) holds.delete(holdKey(owner, i))
  return withoutWake(withCount({ ...state, holds }, owner, count), { outcome: 'kept' })
}

/** Ends a reader, or leaves what remains of its minimum hold. */
export function readRelease(
  before: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const buried = withTombstone(state, operation, nowMs)
  const { owner, keepMs } = operation
  const counts = countsOf(state)
  if (keepMs > 0 && !counts.has(owner))
    return withoutWake(buried, counts.has(minHoldOwnerOf(owner)) ? { outcome: 'released' } : absent(state))
  const leaving = counts.has(owner) ? owner : minHoldOwnerOf(owner)
  if (!counts.has(leaving)) return withoutWake(buried, absent(state))
  const found = heldBy(state, leaving) > 0
  const kept = found && keepMs > 0
  const gone = withoutReader(buried, leaving)
  const rest = kept ? withRest(gone, minHoldOwnerOf(owner), { keepMs, nowMs }) : gone
  const left = valueOf(state)?.mode === 'read' ? settled(rest) : rest
  const reply = found ? ({ outcome: 'released' } as const) : absent(left)
  return { state: left, reply, wake: kept || isEnding(state, left, nowMs) }
}

/** Raises the TTL of one reader's holds, and of the hash. */
export function readRenew(
  before: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(before, nowMs)
  const held = heldBy(state, hold.owner)
  if (held === 0) return withoutWake(state, absent(state).outcome)
  const holds = new Map(state.holds)
  for (let i = 1; i <= held; i += 1) {
    const key = holdKey(hold.owner, i)
    const endMs = holds.get(key)
    if (endMs !== undefined) holds.set(key, later(endMs, nowMs + hold.ttlMs))
  }
  return withoutWake(withMinTtl({ ...state, holds }, hold.ttlMs, nowMs), 'renewed')
}

/** Reads who holds the lock for reading; who has run out has the count 0. */
export function readInspect(
  before: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const readers = [...countsOf(state).keys()].filter((field) => isReader(state, field))
  return withoutWake(
    state,
    held(state, new Map(readers.map((owner) => [owner, heldBy(state, owner)])), nowMs),
  )
}

/** Takes the lock from the readers that were seen, while it is read. */
export function readForce(
  before: KeyState,
  operation: ForceRequest<string>,
  nowMs: number,
): Transition<ForceReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const seen = operation.owners.filter((owner) => countsOf(state).has(owner))
  if (valueOf(state)?.mode !== 'read' || seen.length === 0) return withoutWake(state, { outcome: 'none' })
  const left = settled(seen.reduce(withoutReader, state))
  return { state: left, reply: { outcome: 'freed' }, wake: isEnding(state, left, nowMs) }
}

/** Takes the lock for writing, enters it once more, or repeats an attempt. */
export function writeAcquire(
  before: KeyState,
  operation: WriteAcquire,
  nowMs: number,
): Transition<AcquireReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const { owner, count, leaseMs } = operation
  const writer = writerOf(owner)
  const value = valueOf(state)
  const held = value?.counts.get(writer)
  if (held !== undefined) {
    const next = held < count ? withCount(state, writer, count) : state
    return { state: withMinTtl(next, leaseMs, nowMs), reply: { outcome: 'granted' }, wake: false }
  }
  if (count > 1) return withoutWake(state, { outcome: 'lost' })
  if (state.tombstones.has(writer)) return withoutWake(state, { outcome: 'dead' })
  if (foreign(state)) return withoutWake(state, FOREIGN)
  if (value !== undefined) return withoutWake(state, busy(state, value, nowMs))
  if (isHeldBack(state, operation, FREE_LOCK)) return withoutWake(state, RESERVED)
  const taken = { ...state, value: writing(writer), expiresAtMs: nowMs + leaseMs }
  return { state: taken, reply: { outcome: 'granted' }, wake: false }
}

/** Lowers the writer's count; the TTL stays. */
export function writeLeave(
  before: KeyState,
  operation: LeaveRequest<string>,
  nowMs: number,
): Transition<LeaveReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const writer = writerOf(operation.owner)
  const held = countsOf(state).get(writer)
  if (held === undefined) return withoutWake(state, absent(state))
  const next = held > operation.count ? withCount(state, writer, operation.count) : state
  return withoutWake(next, { outcome: 'kept' })
}

/**
 * Ends a writer, or leaves the lock shut for the rest of its minimum hold. Reads inside the write go on, and others
 * may join them: then only writers are kept out.
 */
export function writeRelease(
  before: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const { owner, keepMs, tombstoneMs } = operation
  const writer = writerOf(owner)
  const rest = writeRestOf(owner)
  const buried = withTombstone(state, { owner: writer, tombstoneMs }, nowMs)
  const counts = countsOf(state)
  if (!counts.has(writer) && !counts.has(rest)) return withoutWake(buried, absent(state))
  const gone = counts.has(writer) ? without(buried, writer) : withoutReader(buried, rest)
  if (keepMs === 0) return { state: ended(gone), reply: { outcome: 'released' }, wake: ALL }
  if (!counts.has(writer)) return withoutWake(buried, { outcome: 'released' })
  // Beside reads the rest is a read, too: it keeps writers out, and nobody when it is over.
  const kept =
    counts.size === 1
      ? { ...withCount(gone, rest, 1), expiresAtMs: nowMs + keepMs }
      : ended(withRest(gone, rest, { keepMs, nowMs }))
  return { state: kept, reply: { outcome: 'released' }, wake: ALL }
}

/** Raises the TTL for the writer. */
export function writeRenew(
  before: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(before, nowMs)
  if (!countsOf(state).has(writerOf(hold.owner))) return withoutWake(state, absent(state).outcome)
  return withoutWake(withMinTtl(state, hold.ttlMs, nowMs), 'renewed')
}

/** Reads who holds the lock for writing. */
export function writeInspect(
  before: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const writing = valueOf(state)?.mode === 'write'
  const writers = [...countsOf(state)].filter(([field]) => writing && writes(field))
  return withoutWake(
    state,
    held(state, new Map(writers.map(([field, count]) => [ownerOf(field), count])), nowMs),
  )
}

/** Takes the lock from the writer that was seen, while it is written; reads inside the write go on. */
export function writeForce(
  before: KeyState,
  operation: ForceRequest<string>,
  nowMs: number,
): Transition<ForceReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const fields = operation.owners.map((owner) => (writes(owner) ? owner : writerOf(owner)))
  const seen = fields.filter((field) => countsOf(state).has(field))
  if (valueOf(state)?.mode !== 'write' || seen.length === 0) return withoutWake(state, { outcome: 'none' })
  return { state: ended(seen.reduce(without, state)), reply: { outcome: 'freed' }, wake: ALL }
}

function foreign(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'read-write'
}

function valueOf({ value }: KeyState): ReadWriteValue | undefined {
  return value?.kind === 'read-write' ? value : undefined
}

const NO_COUNTS: ReadWriteValue['counts'] = new Map()

function countsOf(state: KeyState): ReadWriteValue['counts'] {
  return valueOf(state)?.counts ?? NO_COUNTS
}

function writing(writer: string): ReadWriteValue {
  return { kind: 'read-write', mode: 'write', counts: new Map([[writer, 1]]) }
}

function isReader(state: KeyState, field: string): boolean {
  return !isWriter(field) && (valueOf(state)?.mode === 'read' || !field.endsWith(':00'))
}

function holdKey(owner: string, i: number): string {
  return `${owner}:rwlock_timeout:${String(i)}`
}

/** How often a reader has entered; 0 also if its hold has run out. */
function heldBy(state: KeyState, owner: string): number {
  return state.holds?.has(holdKey(owner, 1)) === true ? (countsOf(state).get(owner) ?? 0) : 0
}

/** Names a live reader if there is one: a waiting writer detects progress by a change of the holder. */
function busy(state: KeyState, value: ReadWriteValue, nowMs: number): AcquireReply {
  const fields = [...value.counts.keys()]
  const readers = value.mode === 'read'
  const reader = readers ? fields.find((field) => heldBy(state, field) > 0) : undefined
  const field = reader ?? fields[0] ?? ''
  return {
    outcome: 'busy',
    ttlMs: ttlOf(state, nowMs),
    holder: ownerOf(field),
    ...(readers ? { readers } : {}),
  }
}

function held(state: KeyState, holders: ReadonlyMap<string, number>, nowMs: number): InspectReply {
  return holders.size === 0 ? { outcome: 'free' } : { outcome: 'held', ttlMs: ttlOf(state, nowMs), holders }
}

function absent(state: KeyState): { readonly outcome: 'gone' } | { readonly outcome: 'taken' } {
  return state.value === undefined ? { outcome: 'gone' } : { outcome: 'taken' }
}

function later(oneMs: number, otherMs: number): number {
  return oneMs === Infinity ? otherMs : Math.max(oneMs, otherMs)
}

function withHold(state: KeyState, operation: ReadAcquire, nowMs: number): KeyState {
  const { owner, count, leaseMs } = operation
  const endMs = nowMs + leaseMs
  const holds = new Map(state.holds)
  const before = heldBy(state, owner)
  // What is left of an owner's former holds says nothing about a new one.
  if (before === 0) holds.set(holdKey(owner, 1), endMs)
  for (const key of [holdKey(owner, 1), holdKey(owner, count)])
    holds.set(key, later(holds.get(key) ?? 0, endMs))
  const value = valueOf(state) ?? { kind: 'read-write', mode: 'read', counts: NO_COUNTS }
  const next = before < count ? withCount({ ...state, value, holds }, owner, count) : { ...state, holds }
  return state.value === undefined ? { ...next, expiresAtMs: endMs } : withMinTtl(next, leaseMs, nowMs)
}

function withRest(
  state: KeyState,
  rest: string,
  { keepMs, nowMs }: { readonly keepMs: number; readonly nowMs: number },
): KeyState {
  const holds = new Map(state.holds).set(holdKey(rest, 1), nowMs + keepMs)
  return withMinTtl(withCount({ ...state, holds }, rest, 1), keepMs, nowMs)
}

function withCount(state: KeyState, field: string, count: number): KeyState {
  const value = valueOf(state)
  if (value === undefined) return state
  return { ...state, value: { ...value, counts: new Map(value.counts).set(field, count) } }
}

function without(state: KeyState, field: string): KeyState {
  const value = valueOf(state)
  if (value === undefined) return state
  const counts = new Map(value.counts)
  counts.delete(field)
  return { ...state, value: { ...value, counts } }
}

function withoutReader(state: KeyState, owner: string): KeyState {
  const holds = new Map(state.holds)
  const count = countsOf(state).get(owner) ?? 0
  for (let i = 1; i <= count; i += 1) holds.delete(holdKey(owner, i))
  return without({ ...state, holds }, owner)
}

/** After a reader has left: the hash lasts as long as the longest hold of those that remain, or is gone. */
function settled(state: KeyState): KeyState {
  let endMs = -Infinity
  for (const [owner, count] of countsOf(state)) endMs = Math.max(endMs, endOf(state, owner, count))
  if (endMs === -Infinity) return withoutValue(state)
  return endMs < state.expiresAtMs ? { ...state, expiresAtMs: endMs } : state
}

/** Whether waiters must be told that readers have left: the lock is free, or will be soon and earlier than they know. */
function isEnding(before: KeyState, after: KeyState, nowMs: number): boolean {
  return after.value === undefined || after.expiresAtMs < Math.min(before.expiresAtMs, nowMs + SOON_MS)
}

/** The end of the longest of an owner's holds. */
function endOf({ holds }: KeyState, owner: string, count: number): number {
  let endMs = -Infinity
  for (let i = 1; i <= count; i += 1) endMs = Math.max(endMs, holds?.get(holdKey(owner, i)) ?? -Infinity)
  return endMs
}

/** After the writer has gone: reads inside the write go on as readers. */
function ended(state: KeyState): KeyState {
  const value = valueOf(state)
  if (value === undefined || value.counts.size === 0) return withoutValue(state)
  return settled({ ...state, value: { ...value, mode: 'read' } })
}
