/** What the semaphore and the latch have in common: a number without owners, and notes of requests beside it. */
import type { CountReply, AlreadyEndedReply, WrongTypeReply } from '../operations.js'
import { RequestRecords } from './request-records.js'
import { withoutExpired, withoutWake, type KeyState, type Transition } from './state.js'

/** Other data is under the name. */
export const WRONG_TYPE: WrongTypeReply = { outcome: 'foreign' }
/** The request was ended before. */
export const ALREADY_ENDED: AlreadyEndedReply = { outcome: 'dead' }

/** A request, as the operations name it. */
export interface RecordedRequest {
  readonly request: string
  readonly requestMs: number
}

/** The number, or undefined if the key is missing. */
export function countOf(state: KeyState): number | undefined {
  return state.value?.kind === 'count' ? state.value.count : undefined
}

/** Whether other data is under the name. */
export function isWrongType(state: KeyState): boolean {
  return state.value !== undefined && state.value.kind !== 'count'
}

/** Whether the data under the name is no string. A string that is no number counts as a number that is gone. */
export function isNonString(state: KeyState): boolean {
  return isWrongType(state) && state.value?.kind !== 'mutex'
}

/** The state with this number; its TTL stays, and a new key has none. */
export function withCounter(state: KeyState, count: number): KeyState {
  const expiresAtMs = state.value === undefined ? Infinity : state.expiresAtMs
  return { ...state, value: { kind: 'count', count }, expiresAtMs }
}

/** The note of a request. */
export function recordedResult(
  state: KeyState,
  { request }: { readonly request: string },
): string | undefined {
  return state.requests?.get(request)
}

/** The state with a note of a request. */
export function withRecord(
  state: KeyState,
  operation: RecordedRequest,
  entry: { note: string; nowMs: number },
): KeyState {
  const note = { note: entry.note, endMs: entry.nowMs + operation.requestMs }
  return { ...state, requests: (state.requests ?? new RequestRecords()).with(operation.request, note) }
}

/** What a note says that was added; undefined: it is a word. */
export function amountOf(note: string | undefined): number | undefined {
  return note !== undefined && /^-?\d+$/.test(note) ? Number(note) : undefined
}

/** Whether a number is one that a double holds exactly. */
export function fits(count: number): boolean {
  return Number.isSafeInteger(count)
}

/** Reads the number. */
export function inspect(before: KeyState, nowMs: number): Transition<CountReply> {
  const state = withoutExpired(before, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  return withoutWake(state, count === undefined ? { outcome: 'missing' } : { outcome: 'counted', count })
}
