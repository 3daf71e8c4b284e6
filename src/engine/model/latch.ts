/**
 * The count-down latch as a pure state machine; missing, zero and less are open.
 *
 *     open ──set c > 0──▶ shut(c) ──countDown──▶ shut(c − 1) … ──countDown, delete, end of the TTL──▶ open
 *
 * A count-down is noted with what it left, and in which round: undone late, it must not reach into the next one.
 */
import type {
  CountReply,
  LatchCancel,
  LatchCancelReply,
  LatchCountDown,
  LatchCountDownReply,
  LatchDelete,
  LatchDeleteReply,
  LatchSet,
  SetReply,
} from '../operations.js'
import * as counts from './count.js'
import {
  countOf,
  withCounter,
  ALREADY_ENDED,
  fits,
  WRONG_TYPE,
  isWrongType,
  isNonString,
  withRecord,
  recordedResult,
  type RecordedRequest,
} from './count.js'
import {
  withoutExpired,
  withoutValue,
  withoutWake,
  type KeyState,
  type LatchRound,
  type Transition,
  type WakeMessage,
} from './state.js'

const OPENED: WakeMessage = { hint: 'one', payload: '0' }
const SHUT: WakeMessage = { hint: 'all', payload: '1' }

/** Sets the count where there is none. */
export function set(before: KeyState, operation: LatchSet, nowMs: number): Transition<SetReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'set' || note === 'kept') return withoutWake(state, { outcome: note })
  if (note !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if ((countOf(state) ?? 0) > 0)
    return withoutWake(withRecord(state, operation, { note: 'kept', nowMs }), { outcome: 'kept' })
  const open = withRecord(withoutValue(state), operation, { note: 'set', nowMs })
  // At zero it is open, which needs no key: one would keep the next round from being set.
  if (operation.count === 0) return withoutWake(open, { outcome: 'set' })
  const { count, ttlMs } = operation
  const made = turned(withCounter(open, count), operation, nowMs)
  const expiresAtMs = ttlMs === 0 ? Infinity : nowMs + ttlMs
  return { state: { ...made, expiresAtMs }, reply: { outcome: 'set' }, wake: SHUT }
}

/** Lowers the count by one; the last one removes it. */
export function countDown(
  before: KeyState,
  operation: LatchCountDown,
  nowMs: number,
): Transition<LatchCountDownReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'ended') return withoutWake(state, ALREADY_ENDED)
  if (note !== undefined) return withoutWake(state, { outcome: 'counted', left: counted(note)?.left ?? 0 })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  if (count > 1) {
    const left = count - 1
    const id = state.round?.id
    const lowered = withRecord(withCounter(state, left), operation, {
      note: id === undefined ? String(left) : `${String(left)} ${id}`,
      nowMs,
    })
    return withoutWake(lowered, { outcome: 'counted', left })
  }
  const freely = withRecord(withoutValue(state), operation, { note: 'open', nowMs })
  const opened = count === 1 ? turned(freely, operation, nowMs) : freely
  return { state: opened, reply: { outcome: 'counted', left: 0 }, wake: count === 1 ? OPENED : false }
}

/** Takes a count-down back, unless it opened the latch, or the latch has opened since and was set anew. */
export function cancel(
  before: KeyState,
  operation: LatchCancel,
  nowMs: number,
): Transition<LatchCancelReply> {
  const state = withoutExpired(before, nowMs)
  const ended = withRecord(state, operation, { note: 'ended', nowMs })
  const did = counted(recordedResult(state, operation))
  if (did === undefined) return withoutWake(ended, { outcome: 'marked' })
  if (isNonString(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  const { id, undone } = state.round ?? { id: undefined, undone: 0 }
  const another = id !== undefined && id !== did.id
  // In one round a count goes up by what is undone only: one that is higher belongs to a round that a peer has begun.
  const peers = count > did.left + undone || !fits(count + 1)
  if (count < 1 || another || peers) return withoutWake(ended, { outcome: 'marked' })
  const round: LatchRound = { id, undone: undone + 1, endMs: nowMs + operation.requestMs }
  return withoutWake({ ...withCounter(ended, count + 1), round }, { outcome: 'undone' })
}

/** Removes the count. */
export function remove(
  before: KeyState,
  operation: LatchDelete,
  nowMs: number,
): Transition<LatchDeleteReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'deleted' || note === 'missing') return withoutWake(state, { outcome: note })
  if (note !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) === undefined)
    return withoutWake(withRecord(state, operation, { note: 'missing', nowMs }), { outcome: 'missing' })
  const deleted = withRecord(withoutValue(state), operation, { note: 'deleted', nowMs })
  return { state: turned(deleted, operation, nowMs), reply: { outcome: 'deleted' }, wake: OPENED }
}

/** Reads the count. */
export function inspect(before: KeyState, _operation: object, nowMs: number): Transition<CountReply> {
  return counts.inspect(before, nowMs)
}

/** The state in another round than before. */
function turned(state: KeyState, { request, requestMs }: RecordedRequest, nowMs: number): KeyState {
  const id = request.slice(request.lastIndexOf(':') + 1)
  return { ...state, round: { id, undone: 0, endMs: nowMs + requestMs } }
}

/** What a note says of a count-down that did not open the latch. */
function counted(note: string | undefined): { readonly left: number; readonly id: string } | undefined {
  const [, left, id = ''] = /^(\d+) ?(.*)$/s.exec(note ?? '') ?? []
  return left === undefined ? undefined : { left: Number(left), id }
}
