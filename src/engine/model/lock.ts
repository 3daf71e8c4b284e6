/**
 * The re-entrant lock as a pure state machine. This is the specification: the memory engine runs it, and
 * the Lua scripts must agree with it in replies, state, TTLs and wake-ups.
 *
 *     free ──acquire 1──▶ held(owner: 1) ──acquire k+1──▶ held(owner: k+1)
 *      ▲                       │  ▲                            │
 *      └──release, expiry──────┘  └────────leave k─────────────┘
 *
 *     held(owner: k) ──pass──▶ held(next owner: 1)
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
  LockAcquire,
  PassRequest,
  PassReply,
  ReleaseRequest,
  ReleaseReply,
  RenewResult,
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
  type LockValue,
  type Transition,
} from './state.js'

const FOREIGN: WrongTypeReply = { outcome: 'foreign' }

/** Takes the lock, enters it once more, or repeats an attempt. */
export function acquire(before: KeyState, operation: LockAcquire, nowMs: number): Transition<AcquireReply> {
  const state = withoutExpired(before, nowMs)
  const { owner, count, leaseMs } = operation
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const counts = countsOf(state)
  const held = counts.get(owner)
  if (held !== undefined) {
    const next = held < count ? withCount(state, owner, count) : state
    return { state: withMinTtl(next, leaseMs, nowMs), reply: { outcome: 'granted' }, wake: false }
  }
  if (count > 1) return withoutWake(state, { outcome: 'lost' })
  if (state.tombstones.has(owner)) return withoutWake(state, { outcome: 'dead' })
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const [holder] = counts.keys()
  if (holder !== undefined) return withoutWake(state, { outcome: 'busy', ttlMs: ttlOf(state, nowMs), holder })
  if (isHeldBack(state, operation, FREE_LOCK)) return withoutWake(state, RESERVED)
  const taken = { ...withCount(state, owner, 1), expiresAtMs: nowMs + leaseMs }
  return { state: taken, reply: { outcome: 'granted' }, wake: false }
}

/** Hands the lock from an owner that ends to another one, or repeats that. */
export function pass(before: KeyState, operation: PassRequest<string>, nowMs: number): Transition<PassReply> {
  const state = withoutExpired(before, nowMs)
  const { owner, nextOwner, leaseMs } = operation
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const counts = countsOf(state)
  if (counts.has(nextOwner)) return withoutWake(withMinTtl(state, leaseMs, nowMs), { outcome: 'granted' })
  if (state.tombstones.has(nextOwner)) return withoutWake(state, { outcome: 'dead' })
  if (!counts.has(owner)) return withoutWake(state, absent(state))
  if (isHeldBack(state, operation, FREE_LOCK)) return withoutWake(state, RESERVED)
  const passed = { ...withCount(withoutOwners(state, [owner]), nextOwner, 1), expiresAtMs: nowMs + leaseMs }
  return withoutWake(passed, { outcome: 'granted' })
}

/** Lowers the hold count; the TTL stays. */
export function leave(
  before: KeyState,
  operation: LeaveRequest<string>,
  nowMs: number,
): Transition<LeaveReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const held = countsOf(state).get(operation.owner)
  if (held === undefined) return withoutWake(state, absent(state))
  const next = held > operation.count ? withCount(state, operation.owner, operation.count) : state
  return withoutWake(next, { outcome: 'kept' })
}

/** Ends an owner, whatever its count. */
export function release(
  before: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const { owner, keepMs } = operation
  const buried = withTombstone(state, operation, nowMs)
  const counts = countsOf(state)
  const rest = minHoldOwnerOf(owner)
  const held = counts.has(owner)
  if (!held && !counts.has(rest)) return withoutWake(buried, absent(state))
  if (keepMs > 0 && !held) return withoutWake(buried, { outcome: 'released' })
  if (keepMs > 0) {
    const kept = { ...withCount(withoutOwners(buried, [owner]), rest, 1), expiresAtMs: nowMs + keepMs }
    return { state: kept, reply: { outcome: 'released' }, wake: true }
  }
  return { state: withoutOwners(buried, [owner, rest]), reply: { outcome: 'released' }, wake: true }
}

/** Raises the TTL of one hold. */
export function renew(
  before: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(before, nowMs)
  if (countsOf(state).has(hold.owner)) return withoutWake(withMinTtl(state, hold.ttlMs, nowMs), 'renewed')
  return withoutWake(state, state.value === undefined ? 'gone' : 'taken')
}

/** Reads the holders. */
export function inspect(
  before: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const holders = countsOf(state)
  if (holders.size === 0) return withoutWake(state, { outcome: 'free' })
  return withoutWake(state, { outcome: 'held', ttlMs: ttlOf(state, nowMs), holders })
}

/** Takes the lock from the owners that were seen. */
export function force(
  before: KeyState,
  operation: ForceRequest<string>,
  nowMs: number,
): Transition<ForceReply> {
  const state = withoutExpired(before, nowMs)
  if (isNonHash(state)) return withoutWake(state, FOREIGN)
  const counts = countsOf(state)
  const seen = operation.owners.filter((owner) => counts.has(owner))
  if (seen.length === 0) return withoutWake(state, { outcome: 'none' })
  return { state: withoutOwners(state, seen), reply: { outcome: 'freed' }, wake: true }
}

function foreign(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'lock'
}

/** Owner → hold count; empty for anything but a lock. */
export function countsOf(state: KeyState): LockValue['counts'] {
  return state.value?.kind === 'lock' ? state.value.counts : NO_COUNTS
}

const NO_COUNTS: LockValue['counts'] = new Map()

function absent(state: KeyState): { readonly outcome: 'gone' } | { readonly outcome: 'taken' } {
  return state.value === undefined ? { outcome: 'gone' } : { outcome: 'taken' }
}

function withCount(state: KeyState, owner: string, count: number): KeyState {
  return { ...state, value: { kind: 'lock', counts: new Map(countsOf(state)).set(owner, count) } }
}

/** The state without these owners. */
export function withoutOwners(state: KeyState, owners: readonly string[]): KeyState {
  const counts = new Map(countsOf(state))
  for (const owner of owners) counts.delete(owner)
  return counts.size === 0 ? withoutValue(state) : { ...state, value: { kind: 'lock', counts } }
}
