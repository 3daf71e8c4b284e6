/**
 * The model of the count-down latch. The state is a counter, the id of the current round, and idempotency records. The
 * latch is open if the counter is missing, zero or negative.
 *
 *     open ──set c > 0──▶ closed(c) ──countDown──▶ closed(c − 1) … ──countDown, delete, expiry──▶ open
 *
 * - Setting, opening or deleting the latch starts a new round.
 * - A count-down records the remaining count and the round, so that a late `cancel` cannot affect a later round.
 * - The wake-up payload is `0` when the latch opens and `1` when it is set, as in Redisson.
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
  isCounterValue,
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

const WAKE_OPENED: WakeMessage = { hint: 'one', payload: '0' }
const WAKE_CLOSED: WakeMessage = { hint: 'all', payload: '1' }

/** Sets the count if the latch is open. */
export function set(before: KeyState, operation: LatchSet, nowMs: number): Transition<SetReply> {
  const state = withoutExpired(before, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'set' || result === 'kept') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if ((countOf(state) ?? 0) > 0)
    return withoutWake(withRecord(state, operation, { result: 'kept', nowMs }), { outcome: 'kept' })
  const open = withRecord(withoutValue(state), operation, { result: 'set', nowMs })
  // Store no key for a count of 0: the latch is open anyway, and a key would block setting the next round.
  if (operation.count === 0) return withoutWake(open, { outcome: 'set' })
  const { count, ttlMs } = operation
  const created = withNewRound(withCounter(open, count), operation, nowMs)
  const expiresAtMs = ttlMs === 0 ? Infinity : nowMs + ttlMs
  return { state: { ...created, expiresAtMs }, reply: { outcome: 'set' }, wake: WAKE_CLOSED }
}

/** Decrements the count. The last count-down deletes the counter, which opens the latch. */
export function countDown(
  before: KeyState,
  operation: LatchCountDown,
  nowMs: number,
): Transition<LatchCountDownReply> {
  const state = withoutExpired(before, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'ended') return withoutWake(state, ALREADY_ENDED)
  if (result !== undefined)
    return withoutWake(state, { outcome: 'counted', left: parseCountDown(result)?.left ?? 0 })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  if (count > 1) {
    const left = count - 1
    const id = state.round?.id
    const lowered = withRecord(withCounter(state, left), operation, {
      result: id === undefined ? String(left) : `${String(left)} ${id}`,
      nowMs,
    })
    return withoutWake(lowered, { outcome: 'counted', left })
  }
  const cleared = withRecord(withoutValue(state), operation, { result: 'open', nowMs })
  const opened = count === 1 ? withNewRound(cleared, operation, nowMs) : cleared
  return { state: opened, reply: { outcome: 'counted', left: 0 }, wake: count === 1 ? WAKE_OPENED : false }
}

/** Undoes a count-down and rejects its late copies. It is not undone if the latch has opened in the meantime. */
export function cancel(
  before: KeyState,
  operation: LatchCancel,
  nowMs: number,
): Transition<LatchCancelReply> {
  const state = withoutExpired(before, nowMs)
  const ended = withRecord(state, operation, { result: 'ended', nowMs })
  const applied = parseCountDown(recordedResult(state, operation))
  if (applied === undefined) return withoutWake(ended, { outcome: 'marked' })
  if (isNonString(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  const { id, undone } = state.round ?? { id: undefined, undone: 0 }
  const isOtherRound = id !== undefined && id !== applied.id
  // Within a round, only undone count-downs raise the count. A higher count means that a client that does not record
  // rounds, such as Redisson, has set the latch again.
  const wasResetExternally = count > applied.left + undone || !isCounterValue(count + 1)
  if (count < 1 || isOtherRound || wasResetExternally) return withoutWake(ended, { outcome: 'marked' })
  const round: LatchRound = { id, undone: undone + 1, endMs: nowMs + operation.requestMs }
  return withoutWake({ ...withCounter(ended, count + 1), round }, { outcome: 'undone' })
}

/** Deletes the counter, which opens the latch. */
export function remove(
  before: KeyState,
  operation: LatchDelete,
  nowMs: number,
): Transition<LatchDeleteReply> {
  const state = withoutExpired(before, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'deleted' || result === 'missing') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) === undefined)
    return withoutWake(withRecord(state, operation, { result: 'missing', nowMs }), { outcome: 'missing' })
  const deleted = withRecord(withoutValue(state), operation, { result: 'deleted', nowMs })
  return { state: withNewRound(deleted, operation, nowMs), reply: { outcome: 'deleted' }, wake: WAKE_OPENED }
}

/** Reads the remaining count. */
export function inspect(before: KeyState, _operation: object, nowMs: number): Transition<CountReply> {
  return counts.inspect(before, nowMs)
}

/** Starts a new round, identified by the last part of the request id. */
function withNewRound(state: KeyState, { request, requestMs }: RecordedRequest, nowMs: number): KeyState {
  const id = request.slice(request.lastIndexOf(':') + 1)
  return { ...state, round: { id, undone: 0, endMs: nowMs + requestMs } }
}

/** Parses the record of a count-down that did not open the latch: the remaining count and the round id. */
function parseCountDown(
  result: string | undefined,
): { readonly left: number; readonly id: string } | undefined {
  const [, left, id = ''] = /^(\d+) ?(.*)$/s.exec(result ?? '') ?? []
  return left === undefined ? undefined : { left: Number(left), id }
}
