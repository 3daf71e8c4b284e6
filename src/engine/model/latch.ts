/**
 * The model of the count-down latch. The state is a counter, the id of the current round, and idempotency records. The
 * latch is open if the counter is missing, zero or negative.
 *
 *     open ──set c > 0──▶ closed(c) ──countDown──▶ closed(c − 1) … ──countDown, delete, expiry──▶ open
 *
 * - A latch can be reused. Each use is called a round, and setting, opening or deleting the latch starts a
 *   new one.
 * - `cancel` adds a count-down back to the count. Each count-down records its round and the remaining count,
 *   so that a delayed `cancel` cannot change the count of a later round.
 * - The wake-up payload is `0` when the latch opens and `1` when it is set, as in Redisson.
 */
import type {
  LatchCancel,
  LatchCancelReply,
  LatchCountDown,
  LatchCountDownReply,
  LatchDelete,
  LatchDeleteReply,
  LatchSet,
  SetReply,
} from '../operations.ts'
import type { LatchInspectReply } from '../operations/latch.ts'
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
} from './count.ts'
import {
  withoutExpired,
  withoutValue,
  withoutWake,
  type KeyState,
  type LatchRound,
  type Transition,
  type WakeMessage,
} from './state.ts'

const LATCH_OPENED_MESSAGE: WakeMessage = { hint: 'one', payload: '0' }
const LATCH_SET_MESSAGE: WakeMessage = { hint: 'all', payload: '1' }

/** Sets the count if the latch is open, or if the operation overwrites it. */
export function set(storedState: KeyState, operation: LatchSet, nowMs: number): Transition<SetReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'set' || result === 'kept') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if ((countOf(state) ?? 0) > 0 && operation.overwrites !== true)
    return withoutWake(withRecord(state, operation, { result: 'kept', nowMs }), { outcome: 'kept' })
  const openState = withRecord(withoutValue(state), operation, { result: 'set', nowMs })
  // A latch with a count of 0 is already open, so store no key. An existing key would prevent the latch from
  // being set again.
  if (operation.count === 0) return withoutWake(openState, { outcome: 'set' })
  const { count, ttlMs } = operation
  const newRoundState = withNewRound(withCounter(openState, count), operation, nowMs)
  const expiresAtMs = ttlMs === 0 ? Infinity : nowMs + ttlMs
  return { state: { ...newRoundState, expiresAtMs }, reply: { outcome: 'set' }, wake: LATCH_SET_MESSAGE }
}

/** Decrements the count. The last count-down deletes the counter, which opens the latch. */
export function countDown(
  storedState: KeyState,
  operation: LatchCountDown,
  nowMs: number,
): Transition<LatchCountDownReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'ended') return withoutWake(state, ALREADY_ENDED)
  if (result !== undefined)
    return withoutWake(state, { outcome: 'counted', left: parseCountDown(result)?.left ?? 0 })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  if (count > 1) {
    const remainingCount = count - 1
    const id = state.round?.id
    const decrementedState = withRecord(withCounter(state, remainingCount), operation, {
      result: id === undefined ? String(remainingCount) : `${String(remainingCount)} ${id}`,
      nowMs,
    })
    return withoutWake(decrementedState, { outcome: 'counted', left: remainingCount })
  }
  const clearedState = withRecord(withoutValue(state), operation, { result: 'open', nowMs })
  const openedState = count === 1 ? withNewRound(clearedState, operation, nowMs) : clearedState
  return {
    state: openedState,
    reply: { outcome: 'counted', left: 0 },
    wake: count === 1 ? LATCH_OPENED_MESSAGE : false,
  }
}

/**
 * Undoes an earlier count-down request, and rejects copies of that request that arrive later. The count stays
 * unchanged if the latch has opened since that count-down.
 */
export function cancel(
  storedState: KeyState,
  operation: LatchCancel,
  nowMs: number,
): Transition<LatchCancelReply> {
  const state = withoutExpired(storedState, nowMs)
  const cancelledState = withRecord(state, operation, { result: 'ended', nowMs })
  const appliedCountDown = parseCountDown(recordedResult(state, operation))
  if (appliedCountDown === undefined) return withoutWake(cancelledState, { outcome: 'marked' })
  if (isNonString(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state) ?? 0
  const { id, undone } = state.round ?? { id: undefined, undone: 0 }
  const isOtherRound = id !== undefined && id !== appliedCountDown.id
  // Do not add the count-down back if the latch has been set again since. A Redisson client does not update
  // `state.round` when it sets the latch, so check the count too. Unless the latch was set again, the count
  // is at most what this count-down left, plus one for each count-down that `cancel` has added back.
  const wasResetExternally = count > appliedCountDown.left + undone || !isCounterValue(count + 1)
  if (count < 1 || isOtherRound || wasResetExternally)
    return withoutWake(cancelledState, { outcome: 'marked' })
  const round: LatchRound = { id, undone: undone + 1, endMs: nowMs + operation.requestMs }
  return withoutWake({ ...withCounter(cancelledState, count + 1), round }, { outcome: 'undone' })
}

/** Deletes the counter, which opens the latch. */
export function remove(
  storedState: KeyState,
  operation: LatchDelete,
  nowMs: number,
): Transition<LatchDeleteReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'deleted' || result === 'missing') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) === undefined)
    return withoutWake(withRecord(state, operation, { result: 'missing', nowMs }), { outcome: 'missing' })
  const deletedState = withRecord(withoutValue(state), operation, { result: 'deleted', nowMs })
  return {
    state: withNewRound(deletedState, operation, nowMs),
    reply: { outcome: 'deleted' },
    wake: LATCH_OPENED_MESSAGE,
  }
}

/** Reads the remaining count, its TTL and the round. */
export function inspect(
  storedState: KeyState,
  _operation: object,
  nowMs: number,
): Transition<LatchInspectReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  const round = state.round?.id
  if (count === undefined) return withoutWake(state, { outcome: 'missing', round })
  const ttlMs = state.expiresAtMs === Infinity ? -1 : state.expiresAtMs - nowMs
  return withoutWake(state, { outcome: 'counted', count, ttlMs, round })
}

/**
 * Records that a new use of the latch (a round) has begun, so that a count-down from an earlier use can no
 * longer be cancelled. The round's id is the part of the request id after the last colon.
 */
function withNewRound(state: KeyState, { request, requestMs }: RecordedRequest, nowMs: number): KeyState {
  const id = request.slice(request.lastIndexOf(':') + 1)
  return { ...state, round: { id, undone: 0, endMs: nowMs + requestMs } }
}

/**
 * Parses the stored result of a count-down request, `<remaining count> <round id>`. The round id tells
 * successive uses of the latch apart. Returns undefined for any other result, such as `open`.
 */
function parseCountDown(
  result: string | undefined,
): { readonly left: number; readonly id: string } | undefined {
  const [, remainingCount, id = ''] = /^(\d+) ?(.*)$/s.exec(result ?? '') ?? []
  return remainingCount === undefined ? undefined : { left: Number(remainingCount), id }
}
