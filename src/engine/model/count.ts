/**
 * The state that the semaphores and the latch share: an integer counter without owners, and an idempotency record for
 * each request that changed it.
 */
import type { AlreadyEndedReply, WrongTypeReply } from '../operations.ts'
import { RequestRecords } from './request-records.ts'
import type { KeyState } from './state.ts'

/** The reply when the name holds another type of object or unrelated data. */
export const WRONG_TYPE: WrongTypeReply = { outcome: 'wrongType' }
/** The reply to a late copy of a request that was already released or cancelled. */
export const ALREADY_ENDED: AlreadyEndedReply = { outcome: 'dead' }

/** The id of a request and the TTL of its idempotency record. */
export interface RecordedRequest {
  readonly request: string
  readonly requestMs: number
}

/** Returns the counter, or undefined if the name holds none. */
export function countOf(state: KeyState): number | undefined {
  return state.value?.kind === 'count' ? state.value.count : undefined
}

/** Whether the name holds a value that is not a counter. */
export function isWrongType(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'count'
}

/**
 * Whether the name holds a Redis type other than string, such as a hash. Returns false for every string, even
 * one that is not a number.
 */
export function isNonString(state: KeyState): boolean {
  return isWrongType(state) && state.value?.kind !== 'mutex'
}

/** Sets the counter. An existing key keeps its TTL, and a new key has none. */
export function withCounter(state: KeyState, count: number): KeyState {
  const expiresAtMs = state.value === undefined ? Infinity : state.expiresAtMs
  return { ...state, value: { kind: 'count', count }, expiresAtMs }
}

/** Returns the recorded result of a request, or undefined if it has no idempotency record. */
export function recordedResult(
  state: KeyState,
  { request }: { readonly request: string },
): string | undefined {
  return state.requests?.get(request)
}

/** Stores the result of a request in an idempotency record, which expires after `requestMs`. */
export function withRecord(
  state: KeyState,
  operation: RecordedRequest,
  resultAndTime: { result: string; nowMs: number },
): KeyState {
  const record = { note: resultAndTime.result, endMs: resultAndTime.nowMs + operation.requestMs }
  return { ...state, requests: (state.requests ?? new RequestRecords()).with(operation.request, record) }
}

/**
 * Returns the amount that a request added to the counter, given the result in its idempotency record. Returns
 * undefined if the result is a keyword such as `ended`.
 */
export function parseRecordedAmount(result: string | undefined): number | undefined {
  return result !== undefined && /^-?\d+$/.test(result) ? Number(result) : undefined
}

/** Whether a value is within the range of a counter: the safe integers. */
export function isCounterValue(count: number): boolean {
  return Number.isSafeInteger(count)
}
