/**
 * The model of the read/write lock. The state is a hash with a mode and a hold count for each owner, plus one key with
 * its own TTL for each read hold, plus tombstones.
 *
 *     free ──read.acquire──▶ read ──the last reader leaves──▶ free
 *      │                      ▲
 *      └─write.acquire──▶ write ──write.release──▶ free, or read if the writer's own reads remain
 *
 * - A new writer needs a free lock. A new reader needs a free lock, read mode, or the caller's own write hold.
 * - A reader's entry in the hash can outlive its lease, because other readers renew the hash. The reader
 *   therefore holds the lock only while the TTL key of its first read hold also exists.
 * - When a reader leaves in read mode, the hash's TTL is cut to the longest remaining hold. With more than four other
 *   readers, the Redis scripts may leave a longer TTL, but never a shorter one.
 * - A writer's release wakes all waiters. A reader's release wakes one if the lock is or will soon be free, or if it
 *   leaves a placeholder reader that keeps the lock taken for the minimum hold time (`keepMs`).
 */
import type {
  AcquireReply,
  ForceReleaseRequest,
  ForceReleaseReply,
  WrongTypeReply,
  InspectRequest,
  InspectReply,
  LowerHoldCountRequest,
  LeaveReply,
  ReadAcquire,
  ReleaseRequest,
  ReleaseReply,
  RenewResult,
  WriteAcquire,
} from '../operations.ts'
import { notHeldReply } from './lock.ts'
import { FREE_LOCK_AVAILABILITY, isBlockedByReservation, RESERVED } from './reservation.ts'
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
} from './state.ts'
import { isBlockedByWaitlist } from './waitlist.ts'

const WRONG_TYPE: WrongTypeReply = { outcome: 'wrongType' }
const WAKE_ALL = { hint: 'all' } as const
/**
 * Waiters poll the lock at least this often. A release that shortens the lock's TTL therefore has to wake
 * them only if the lock will now expire within this interval.
 */
export const POLL_INTERVAL_MS = 5_000
/** Stands between the owner and the hold's number in the key of a read hold. */
export const HOLD_INFIX = ':rwlock_timeout:'

/** Returns the field of the lock's Redis hash that stores this owner's hold count for the write lock. */
function writerFieldOf(owner: string): string {
  return `${owner}:write`
}

/** Returns the owner id in a hash field, without the `:write` suffix. */
function ownerOf(field: string): string {
  return field.replace(/:write$/, '')
}

/** Returns the placeholder field that keeps a released write lock taken until its minimum hold time ends. */
function writeMinHoldFieldOf(owner: string): string {
  return `${owner}:00`
}

/**
 * Whether a field of the lock's hash belongs to a writer. Such a field is `<owner>:write`, or
 * `<owner>:write:<transaction id>` if a Redisson client took the lock inside a transaction.
 */
function isWriter(field: string): boolean {
  return /:write(:[\da-f]+)?$/i.test(field)
}

function isWriterOrMinHoldField(field: string): boolean {
  return isWriter(field) || field.endsWith(':00')
}

/** Acquires or re-enters the read lock. A duplicate of a granted attempt is granted again. */
export function readAcquire(
  storedState: KeyState,
  operation: ReadAcquire,
  nowMs: number,
): Transition<AcquireReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const { owner, writer, count } = operation
  const value = valueOf(state)
  const isHeld = value !== undefined && readCountOf(state, owner) > 0
  if (!isHeld && count > 1) return withoutWake(state, { outcome: 'lost' })
  if (!isHeld && state.tombstones.has(owner)) return withoutWake(state, { outcome: 'dead' })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const admitsReader = value?.mode !== 'write' || value.counts.has(writerFieldOf(writer))
  if (!isHeld && !admitsReader) return withoutWake(state, busyReply(state, value, nowMs))
  // A long-waiting caller may have reserved the lock. With `spare: 1`, only a writer's reservation blocks
  // this reader, since readers can share the lock. A caller that already holds the lock is never blocked.
  const isNewReader = !isHeld && value?.mode !== 'write'
  if (isNewReader && isBlockedByReservation(state, operation, { spare: 1, idle: value === undefined }))
    return withoutWake(state, RESERVED)
  return { state: withReadHold(state, operation, nowMs), reply: { outcome: 'granted' }, wake: false }
}

/** Lowers a reader's hold count without changing the TTL of the hash. */
export function readLeave(
  storedState: KeyState,
  operation: LowerHoldCountRequest<string>,
  nowMs: number,
): Transition<LeaveReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const { owner, count } = operation
  const holdCount = readCountOf(state, owner)
  if (holdCount === 0) return withoutWake(state, notHeldReply(state))
  if (holdCount <= count) return withoutWake(state, { outcome: 'kept' })
  const holds = new Map(state.holds)
  for (let i = holdCount; i > count; i -= 1) holds.delete(holdKey(owner, i))
  return withoutWake(withCount({ ...state, holds }, owner, count), { outcome: 'kept' })
}

/**
 * Releases all holds of a reader. If `keepMs` is set, a placeholder reader takes its place for that time, to
 * enforce the minimum hold time.
 */
export function readRelease(
  storedState: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const tombstonedState = withTombstone(state, operation, nowMs)
  const { owner, keepMs } = operation
  const counts = countsOf(state)
  if (keepMs > 0 && !counts.has(owner))
    return withoutWake(
      tombstonedState,
      counts.has(minHoldOwnerOf(owner)) ? { outcome: 'released' } : notHeldReply(state),
    )
  const leavingOwner = counts.has(owner) ? owner : minHoldOwnerOf(owner)
  if (!counts.has(leavingOwner)) return withoutWake(tombstonedState, notHeldReply(state))
  const wasHeld = readCountOf(state, leavingOwner) > 0
  const startsMinHold = wasHeld && keepMs > 0
  const releasedState = withoutReaders(tombstonedState, [leavingOwner])
  const remainingState = startsMinHold
    ? withMinHoldReader(releasedState, minHoldOwnerOf(owner), { keepMs, nowMs })
    : releasedState
  const nextState = valueOf(state)?.mode === 'read' ? trimTtlToLastReadHold(remainingState) : remainingState
  const reply = wasHeld ? ({ outcome: 'released' } as const) : notHeldReply(nextState)
  return { state: nextState, reply, wake: startsMinHold || shouldWake(state, nextState, nowMs) }
}

/** Renews a reader's lease: extends the TTL of the reader's own expiry keys and of the lock's hash. */
export function readRenew(
  storedState: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(storedState, nowMs)
  const holdCount = readCountOf(state, hold.owner)
  if (holdCount === 0) return withoutWake(state, notHeldReply(state).outcome)
  if (hold.ttlMs === 0) return withoutWake(state, 'renewed')
  const holds = new Map(state.holds)
  for (let i = 1; i <= holdCount; i += 1) {
    const key = holdKey(hold.owner, i)
    const endMs = holds.get(key)
    if (endMs !== undefined) holds.set(key, extendedExpiry(endMs, nowMs + hold.ttlMs))
  }
  return withoutWake(withMinTtl({ ...state, holds }, hold.ttlMs, nowMs), 'renewed')
}

/** Lists the readers. A reader whose hold has expired has a count of 0. */
export function readInspect(
  storedState: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const readers = [...countsOf(state).keys()].filter((field) => isReader(state, field))
  return withoutWake(
    state,
    inspectReply(state, new Map(readers.map((owner) => [owner, readCountOf(state, owner)])), nowMs),
  )
}

/** Force-releases the given readers, if the lock is in read mode. */
export function readForce(
  storedState: KeyState,
  operation: ForceReleaseRequest<string>,
  nowMs: number,
): Transition<ForceReleaseReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const evictedFields = operation.owners.filter((owner) => countsOf(state).has(owner))
  if (valueOf(state)?.mode !== 'read' || evictedFields.length === 0)
    return withoutWake(state, { outcome: 'none' })
  const nextState = trimTtlToLastReadHold(withoutReaders(state, evictedFields))
  return { state: nextState, reply: { outcome: 'freed' }, wake: shouldWake(state, nextState, nowMs) }
}

/** Acquires or re-enters the write lock. A duplicate of a granted attempt is granted again. */
export function writeAcquire(
  storedState: KeyState,
  operation: WriteAcquire,
  nowMs: number,
): Transition<AcquireReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const { owner, count, leaseMs } = operation
  const writer = writerFieldOf(owner)
  const value = valueOf(state)
  const holdCount = value?.counts.get(writer)
  if (holdCount !== undefined) {
    const nextState = holdCount < count ? withCount(state, writer, count) : state
    return { state: withMinTtl(nextState, leaseMs, nowMs), reply: { outcome: 'granted' }, wake: false }
  }
  if (count > 1) return withoutWake(state, { outcome: 'lost' })
  if (state.tombstones.has(writer)) return withoutWake(state, { outcome: 'dead' })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (value !== undefined) return withoutWake(state, busyReply(state, value, nowMs))
  if (
    isBlockedByReservation(state, operation, FREE_LOCK_AVAILABILITY) ||
    isBlockedByWaitlist(state, operation)
  )
    return withoutWake(state, RESERVED)
  const writeValue: ReadWriteValue = { kind: 'read-write', mode: 'write', counts: new Map([[writer, 1]]) }
  const acquiredState = { ...state, value: writeValue, expiresAtMs: nowMs + leaseMs }
  return { state: acquiredState, reply: { outcome: 'granted' }, wake: false }
}

/** Lowers the writer's hold count without changing the TTL. */
export function writeLeave(
  storedState: KeyState,
  operation: LowerHoldCountRequest<string>,
  nowMs: number,
): Transition<LeaveReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const writer = writerFieldOf(operation.owner)
  const holdCount = countsOf(state).get(writer)
  if (holdCount === undefined) return withoutWake(state, notHeldReply(state))
  const nextState = holdCount > operation.count ? withCount(state, writer, operation.count) : state
  return withoutWake(nextState, { outcome: 'kept' })
}

/**
 * Releases the write lock. If `keepMs` is set, a placeholder owner keeps the lock taken for that time. If the
 * writer also holds the read lock, the lock switches to read mode and admits other readers.
 */
export function writeRelease(
  storedState: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const { owner, keepMs, tombstoneMs } = operation
  const writer = writerFieldOf(owner)
  const minHoldField = writeMinHoldFieldOf(owner)
  const tombstonedState = withTombstone(state, { owner: writer, tombstoneMs }, nowMs)
  const counts = countsOf(state)
  if (!counts.has(writer) && !counts.has(minHoldField))
    return withoutWake(tombstonedState, notHeldReply(state))
  const releasedState = counts.has(writer)
    ? withoutFields(tombstonedState, [writer])
    : withoutReaders(tombstonedState, [minHoldField])
  if (keepMs === 0)
    return { state: stateAfterWriteRelease(releasedState), reply: { outcome: 'released' }, wake: WAKE_ALL }
  if (!counts.has(writer)) return withoutWake(tombstonedState, { outcome: 'released' })
  // The lock must stay taken until its minimum hold time ends, so store a placeholder owner. If the writer
  // still holds the read lock, store the placeholder as a second reader with its own expiry. Other readers
  // may then enter, but writers may not.
  const minHoldState =
    counts.size === 1
      ? { ...withCount(releasedState, minHoldField, 1), expiresAtMs: nowMs + keepMs }
      : stateAfterWriteRelease(withMinHoldReader(releasedState, minHoldField, { keepMs, nowMs }))
  return { state: minHoldState, reply: { outcome: 'released' }, wake: WAKE_ALL }
}

/** Extends the TTL of the hash if the owner still holds the write lock. */
export function writeRenew(
  storedState: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(storedState, nowMs)
  if (!countsOf(state).has(writerFieldOf(hold.owner))) return withoutWake(state, notHeldReply(state).outcome)
  return withoutWake(withMinTtl(state, hold.ttlMs, nowMs), 'renewed')
}

/** Reads the holder of the write lock. */
export function writeInspect(
  storedState: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const isWriteMode = valueOf(state)?.mode === 'write'
  const writers = [...countsOf(state)].filter(([field]) => isWriteMode && isWriterOrMinHoldField(field))
  return withoutWake(
    state,
    inspectReply(state, new Map(writers.map(([field, count]) => [ownerOf(field), count])), nowMs),
  )
}

/** Force-releases the given writer, if the lock is in write mode. The writer's own reads remain. */
export function writeForce(
  storedState: KeyState,
  operation: ForceReleaseRequest<string>,
  nowMs: number,
): Transition<ForceReleaseReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isNonHash(state)) return withoutWake(state, WRONG_TYPE)
  const fields = operation.owners.map((owner) =>
    isWriterOrMinHoldField(owner) ? owner : writerFieldOf(owner),
  )
  const evictedFields = fields.filter((field) => countsOf(state).has(field))
  if (valueOf(state)?.mode !== 'write' || evictedFields.length === 0)
    return withoutWake(state, { outcome: 'none' })
  return {
    state: stateAfterWriteRelease(withoutFields(state, evictedFields)),
    reply: { outcome: 'freed' },
    wake: WAKE_ALL,
  }
}

function isWrongType(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'read-write'
}

function valueOf({ value }: KeyState): ReadWriteValue | undefined {
  return value?.kind === 'read-write' ? value : undefined
}

const EMPTY_HOLD_COUNTS: ReadWriteValue['counts'] = new Map()

function countsOf(state: KeyState): ReadWriteValue['counts'] {
  return valueOf(state)?.counts ?? EMPTY_HOLD_COUNTS
}

function isReader(state: KeyState, field: string): boolean {
  return !isWriter(field) && (valueOf(state)?.mode === 'read' || !field.endsWith(':00'))
}

function holdKey(owner: string, i: number): string {
  return `${owner}${HOLD_INFIX}${String(i)}`
}

/** Returns a reader's hold count, or 0 if its hold has expired. */
function readCountOf(state: KeyState, owner: string): number {
  return state.holds?.has(holdKey(owner, 1)) === true ? (countsOf(state).get(owner) ?? 0) : 0
}

/**
 * Builds the `busy` reply, which names one holder. In read mode, a reader whose lease has not expired is
 * preferred. When the named reader changes between replies, a waiting writer knows that readers are making
 * progress.
 */
function busyReply(state: KeyState, value: ReadWriteValue, nowMs: number): AcquireReply {
  const fields = [...value.counts.keys()]
  const isReadMode = value.mode === 'read'
  const reader = isReadMode ? fields.find((field) => readCountOf(state, field) > 0) : undefined
  const field = reader ?? fields[0] ?? ''
  return {
    outcome: 'busy',
    ttlMs: ttlOf(state, nowMs),
    holder: ownerOf(field),
    ...(isReadMode ? { readers: fields.length } : {}),
  }
}

function inspectReply(state: KeyState, holders: ReadonlyMap<string, number>, nowMs: number): InspectReply {
  return holders.size === 0 ? { outcome: 'free' } : { outcome: 'held', ttlMs: ttlOf(state, nowMs), holders }
}

function extendedExpiry(currentMs: number, requestedMs: number): number {
  return currentMs === Infinity ? requestedMs : Math.max(currentMs, requestedMs)
}

function withReadHold(state: KeyState, operation: ReadAcquire, nowMs: number): KeyState {
  const { owner, count, leaseMs } = operation
  const endMs = nowMs + leaseMs
  const holds = new Map(state.holds)
  const previousCount = readCountOf(state, owner)
  // The owner is a new reader. Overwrite any expiry time that is left from an earlier read by this owner.
  if (previousCount === 0) holds.set(holdKey(owner, 1), endMs)
  for (const key of [holdKey(owner, 1), holdKey(owner, count)])
    holds.set(key, extendedExpiry(holds.get(key) ?? 0, endMs))
  const value = valueOf(state) ?? { kind: 'read-write', mode: 'read', counts: EMPTY_HOLD_COUNTS }
  const nextState =
    previousCount < count ? withCount({ ...state, value, holds }, owner, count) : { ...state, holds }
  return state.value === undefined
    ? { ...nextState, expiresAtMs: endMs }
    : withMinTtl(nextState, leaseMs, nowMs)
}

function withMinHoldReader(
  state: KeyState,
  placeholder: string,
  { keepMs, nowMs }: { readonly keepMs: number; readonly nowMs: number },
): KeyState {
  const holds = new Map(state.holds).set(holdKey(placeholder, 1), nowMs + keepMs)
  return withMinTtl(withCount({ ...state, holds }, placeholder, 1), keepMs, nowMs)
}

function withCount(state: KeyState, field: string, count: number): KeyState {
  const value = valueOf(state)
  if (value === undefined) return state
  return { ...state, value: { ...value, counts: new Map(value.counts).set(field, count) } }
}

function withoutFields(state: KeyState, fields: readonly string[]): KeyState {
  const value = valueOf(state)
  if (value === undefined) return state
  const counts = new Map(value.counts)
  for (const field of fields) counts.delete(field)
  return { ...state, value: { ...value, counts } }
}

function withoutReaders(state: KeyState, owners: readonly string[]): KeyState {
  const holds = new Map(state.holds)
  for (const owner of owners) {
    const count = countsOf(state).get(owner) ?? 0
    for (let i = 1; i <= count; i += 1) holds.delete(holdKey(owner, i))
  }
  return withoutFields({ ...state, holds }, owners)
}

/**
 * Shortens the TTL of the lock's hash so that it expires with the last read hold. Deletes the hash if no read
 * hold remains.
 */
function trimTtlToLastReadHold(state: KeyState): KeyState {
  let endMs = -Infinity
  for (const [owner, count] of countsOf(state)) endMs = Math.max(endMs, latestExpiryOf(state, owner, count))
  if (endMs === -Infinity) return withoutValue(state)
  return endMs < state.expiresAtMs ? { ...state, expiresAtMs: endMs } : state
}

/**
 * Whether waiters must be woken after a reader has released the lock. That is the case if the lock is now
 * free, or will now expire before the waiters poll again.
 */
function shouldWake(storedState: KeyState, nextState: KeyState, nowMs: number): boolean {
  return (
    nextState.value === undefined ||
    nextState.expiresAtMs < Math.min(storedState.expiresAtMs, nowMs + POLL_INTERVAL_MS)
  )
}

function latestExpiryOf({ holds }: KeyState, owner: string, count: number): number {
  let endMs = -Infinity
  for (let i = 1; i <= count; i += 1) endMs = Math.max(endMs, holds?.get(holdKey(owner, i)) ?? -Infinity)
  return endMs
}

/**
 * Returns the state after the writer has left. The lock is free, unless the writer also holds the read lock;
 * then it is in read mode.
 */
function stateAfterWriteRelease(state: KeyState): KeyState {
  const value = valueOf(state)
  if (value === undefined || value.counts.size === 0) return withoutValue(state)
  return trimTtlToLastReadHold({ ...state, value: { ...value, mode: 'read' } })
}
