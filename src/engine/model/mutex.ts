/** The plain lock (`SET NX PX` and compare-and-delete) as a pure state machine. */
import type {
  AcquireReply,
  ForceRequest,
  ForceReply,
  WrongTypeReply,
  InspectRequest,
  InspectReply,
  MutexAcquire,
  ReleaseRequest,
  ReleaseReply,
  RenewResult,
} from '../operations.js'
import { FREE_LOCK, isHeldBack, RESERVED } from './reservation.js'
import {
  withoutExpired,
  withTombstone,
  withoutValue,
  withMinTtl,
  minHoldOwnerOf,
  ttlOf,
  withoutWake,
  type KeyState,
  type Transition,
} from './state.js'

const FOREIGN: WrongTypeReply = { outcome: 'foreign' }

/** Takes the mutex, or repeats an attempt. */
export function acquire(before: KeyState, operation: MutexAcquire, nowMs: number): Transition<AcquireReply> {
  const state = withoutExpired(before, nowMs)
  const { owner, leaseMs } = operation
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const holder = ownerOf(state)
  if (holder === owner) return withoutWake(withMinTtl(state, leaseMs, nowMs), { outcome: 'granted' })
  if (state.tombstones.has(owner)) return withoutWake(state, { outcome: 'dead' })
  if (holder !== undefined) return withoutWake(state, { outcome: 'busy', ttlMs: ttlOf(state, nowMs), holder })
  if (isHeldBack(state, operation, FREE_LOCK)) return withoutWake(state, RESERVED)
  return withoutWake(
    { ...state, value: { kind: 'mutex', owner }, expiresAtMs: nowMs + leaseMs },
    { outcome: 'granted' },
  )
}

/** Compare and delete. */
export function release(
  before: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const { owner, keepMs } = operation
  const buried = withTombstone(state, operation, nowMs)
  const holder = ownerOf(state)
  const rest = minHoldOwnerOf(owner)
  if (holder !== owner && holder !== rest)
    return withoutWake(buried, { outcome: holder === undefined ? 'gone' : 'taken' })
  if (keepMs > 0 && holder === rest) return withoutWake(buried, { outcome: 'released' })
  if (keepMs > 0) {
    const kept = { ...buried, value: { kind: 'mutex', owner: rest }, expiresAtMs: nowMs + keepMs } as const
    return { state: kept, reply: { outcome: 'released' }, wake: true }
  }
  return { state: withoutValue(buried), reply: { outcome: 'released' }, wake: true }
}

/** Raises the TTL of one hold. */
export function renew(
  before: KeyState,
  hold: { readonly owner: string; readonly ttlMs: number },
  nowMs: number,
): Transition<RenewResult> {
  const state = withoutExpired(before, nowMs)
  if (ownerOf(state) === hold.owner) return withoutWake(withMinTtl(state, hold.ttlMs, nowMs), 'renewed')
  return withoutWake(state, state.value === undefined ? 'gone' : 'taken')
}

/** Reads the holder. */
export function inspect(
  before: KeyState,
  _operation: InspectRequest<string>,
  nowMs: number,
): Transition<InspectReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const holder = ownerOf(state)
  if (holder === undefined) return withoutWake(state, { outcome: 'free' })
  return withoutWake(state, { outcome: 'held', ttlMs: ttlOf(state, nowMs), holders: new Map([[holder, 1]]) })
}

/** Takes the mutex from the owner that was seen. */
export function force(
  before: KeyState,
  operation: ForceRequest<string>,
  nowMs: number,
): Transition<ForceReply> {
  const state = withoutExpired(before, nowMs)
  if (foreign(state)) return withoutWake(state, FOREIGN)
  const holder = ownerOf(state)
  if (holder === undefined || !operation.owners.includes(holder))
    return withoutWake(state, { outcome: 'none' })
  return { state: withoutValue(state), reply: { outcome: 'freed' }, wake: true }
}

function foreign(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'mutex'
}

function ownerOf(state: KeyState): string | undefined {
  return state.value?.kind === 'mutex' ? state.value.owner : undefined
}
