/**
 * The semaphore as a pure state machine: a number of free permits, which may be negative.
 *
 * Deleted, it is missing again.
 *
 *     missing ──set, acquire with an initial number──▶ free(k) ──acquire n ≤ k──▶ free(k − n)
 *                                                        ▲                            │
 *                                                        └────── end, add ────────────┘
 *
 * A request is noted with what it added; ended, it is noted as `ended` or `gone`, and never applied again.
 */
import type {
  CountReply,
  SemaphoreAcquire,
  SemaphoreAcquireReply,
  SemaphoreAdd,
  SemaphoreAddReply,
  SemaphoreDelete,
  SemaphoreDeleteReply,
  SemaphoreDrain,
  SemaphoreDrainReply,
  SemaphoreEnd,
  SemaphoreEndReply,
  SemaphoreSet,
  SetReply,
} from '../operations.js'
import * as counts from './count.js'
import {
  amountOf,
  countOf,
  withCounter,
  ALREADY_ENDED,
  fits,
  WRONG_TYPE,
  isWrongType,
  isNonString,
  withRecord,
  recordedResult,
} from './count.js'
import { isHeldBack, RESERVED } from './reservation.js'
import {
  withoutExpired,
  withoutValue,
  withoutWake,
  type KeyState,
  type Transition,
  type WakeMessage,
} from './state.js'

/** Takes permits, or repeats an attempt. */
export function acquire(
  before: KeyState,
  operation: SemaphoreAcquire,
  nowMs: number,
): Transition<SemaphoreAcquireReply> {
  const state = withoutExpired(before, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const { permits, initial } = operation
  const count = countOf(state)
  const note = recordedResult(state, operation)
  if (note !== undefined)
    return amountOf(note) === undefined
      ? withoutWake(state, ALREADY_ENDED)
      : withoutWake(withRecord(state, operation, { note, nowMs }), { outcome: 'granted', left: count ?? 0 })
  if (count === undefined && initial < 0) return withoutWake(state, { outcome: 'uninitialised' })
  const found = count ?? initial
  const left = found - permits
  const wakeFor = (rest: number): WakeMessage | false =>
    count === undefined && rest > 0 ? telling(rest) : false
  if (left < 0)
    return {
      state: count === undefined ? withCounter(state, found) : state,
      reply: { outcome: 'busy', available: found },
      wake: wakeFor(found),
    }
  if (
    count !== undefined &&
    isHeldBack(state, operation, { spare: left, idle: isIdle(state, count, initial) })
  )
    return withoutWake(state, RESERVED)
  const taken = withRecord(withCounter(state, left), operation, { note: String(-permits), nowMs })
  return { state: taken, reply: { outcome: 'granted', left }, wake: wakeFor(left) }
}

/**
 * The number does not show whether permits are held. It counts as idle if it has its initial value, if that is
 * unknown, or if the waiter with the reservation could have taken its permits.
 */
function isIdle({ reservation }: KeyState, count: number, initial: number): boolean {
  return count >= Math.min(initial, reservation?.permits ?? 0)
}

/** Ends a request, whatever became of it. */
export function end(before: KeyState, operation: SemaphoreEnd, nowMs: number): Transition<SemaphoreEndReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'ended') return withoutWake(state, { outcome: 'released' })
  if (note === 'gone') return withoutWake(state, { outcome: 'gone' })
  const did = note === undefined ? undefined : amountOf(note)
  const back = did === undefined ? operation.permits : 0 - did
  const ended = withRecord(state, operation, { note: 'ended', nowMs })
  if (back === 0) return withoutWake(ended, { outcome: 'marked' })
  if (isNonString(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  if (count === undefined || !fits(count + back))
    return withoutWake(withRecord(state, operation, { note: 'gone', nowMs }), { outcome: 'gone' })
  const wake = back > 0 ? telling(count + back) : false
  return { state: withCounter(ended, count + back), reply: { outcome: 'released' }, wake }
}

/** Adds permits, or takes some off. */
export function add(before: KeyState, operation: SemaphoreAdd, nowMs: number): Transition<SemaphoreAddReply> {
  const state = withoutExpired(before, nowMs)
  const { permits, initial } = operation
  const note = recordedResult(state, operation)
  if (note === 'missing' || note === 'overflow') return withoutWake(state, { outcome: note })
  if (note !== undefined)
    return withoutWake(state, amountOf(note) === undefined ? ALREADY_ENDED : { outcome: 'added' })
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  if (count === undefined && initial < 0)
    return withoutWake(withRecord(state, operation, { note: 'missing', nowMs }), { outcome: 'missing' })
  const sum = (count ?? initial) + permits
  if (!fits(sum))
    return withoutWake(withRecord(state, operation, { note: 'overflow', nowMs }), { outcome: 'overflow' })
  const added = withRecord(withCounter(state, sum), operation, { note: String(permits), nowMs })
  return { state: added, reply: { outcome: 'added' }, wake: telling(sum) }
}

/** Takes all permits that are free. */
export function drain(
  before: KeyState,
  operation: SemaphoreDrain,
  nowMs: number,
): Transition<SemaphoreDrainReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note !== undefined) {
    const did = amountOf(note)
    return withoutWake(state, did === undefined ? ALREADY_ENDED : { outcome: 'drained', permits: 0 - did })
  }
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const permits = Math.max(countOf(state) ?? operation.initial, 0)
  const next = permits > 0 ? withCounter(state, 0) : state
  const drained = withRecord(next, operation, { note: String(0 - permits), nowMs })
  return withoutWake(drained, { outcome: 'drained', permits })
}

/** Sets the number where it is missing. */
export function set(before: KeyState, operation: SemaphoreSet, nowMs: number): Transition<SetReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'set' || note === 'kept') return withoutWake(state, { outcome: note })
  if (note !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) !== undefined)
    return withoutWake(withRecord(state, operation, { note: 'kept', nowMs }), { outcome: 'kept' })
  const { permits, ttlMs } = operation
  const made = withRecord(withCounter(state, permits), operation, { note: 'set', nowMs })
  const expiresAtMs = ttlMs === 0 ? Infinity : nowMs + ttlMs
  return { state: { ...made, expiresAtMs }, reply: { outcome: 'set' }, wake: telling(permits) }
}

/** Removes the number. */
export function remove(
  before: KeyState,
  operation: SemaphoreDelete,
  nowMs: number,
): Transition<SemaphoreDeleteReply> {
  const state = withoutExpired(before, nowMs)
  const note = recordedResult(state, operation)
  if (note === 'deleted' || note === 'missing') return withoutWake(state, { outcome: note })
  if (note !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) === undefined)
    return withoutWake(withRecord(state, operation, { note: 'missing', nowMs }), { outcome: 'missing' })
  const deleted = withRecord(withoutValue(state), operation, { note: 'deleted', nowMs })
  return { state: deleted, reply: { outcome: 'deleted' }, wake: telling(0) }
}

/** Reads the number. */
export function inspect(before: KeyState, _operation: object, nowMs: number): Transition<CountReply> {
  return counts.inspect(before, nowMs)
}

// Redisson's listeners break on a negative number.
function telling(count: number): WakeMessage {
  const payload = String(Math.max(count, 0))
  return { hint: payload === '1' ? 'all' : 'one', payload }
}
