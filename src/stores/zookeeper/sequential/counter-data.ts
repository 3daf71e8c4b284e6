import { decodeCounterValue, encodeOption, type StoredOption } from '../../../engine/model/permits-option.ts'
import { RequestRecords } from '../../../engine/model/request-records.ts'
import { FREE, isEmpty, type KeyState } from '../../../engine/model/state.ts'
import type { StoredCounter } from '../znodes/counters.ts'

/**
 * The JSON stored in a counter's znode. `requests` records the recently applied requests, so that a retry is
 * not applied twice. `round` identifies the current use of a latch, from being set until reaching zero. Times
 * are epoch milliseconds.
 */
interface CounterJson {
  readonly count?: number
  /** The record of a semaphore's `permits` option. The field is optional in layout 1. */
  readonly option?: StoredOption
  readonly until?: number
  readonly requests?: readonly (readonly [request: string, note: string, endMs: number])[]
  readonly round?: readonly [id: string | null, undone: number, endMs: number]
}

const UNRELATED_DATA_STATE: KeyState = { ...FREE, value: { kind: 'unrelated', hash: false } }

/** Converts a counter as stored in ZooKeeper to its in-memory state. */
export function decodeCounter({ json, hasUnrelatedData }: StoredCounter): KeyState {
  if (hasUnrelatedData) return UNRELATED_DATA_STATE
  if (json === undefined) return FREE
  const { count, option, until, requests = [], round } = JSON.parse(json) as CounterJson
  const records = requests.reduce(
    (recordsSoFar, [request, note, endMs]) => recordsSoFar.with(request, { note, endMs }),
    new RequestRecords(),
  )
  return {
    value: count === undefined ? undefined : decodeCounterValue(count, option),
    expiresAtMs: until ?? Infinity,
    tombstones: new Map(),
    requests: records,
    ...(round === undefined
      ? {}
      : { round: { id: round[0] ?? undefined, undone: round[1], endMs: round[2] } }),
  }
}

/** Returns the state of a counter that never expires, such as a semaphore's total, without its idempotency records. */
export function decodeCount(json: string | undefined): KeyState {
  const { count, option } = JSON.parse(json ?? '{}') as CounterJson
  return count === undefined ? FREE : { ...FREE, value: decodeCounterValue(count, option) }
}

/** Converts a counter's in-memory state to JSON. Returns undefined if there is nothing to store. */
export function encodeCounter(state: KeyState): string | undefined {
  if (isEmpty(state)) return undefined
  const { value, expiresAtMs, requests = new RequestRecords(), round } = state
  const stored: CounterJson = {
    ...(value?.kind === 'count' ? { count: value.count } : {}),
    ...(value?.kind === 'count' && value.option !== undefined ? { option: encodeOption(value.option) } : {}),
    ...(expiresAtMs === Infinity ? {} : { until: expiresAtMs }),
    requests: Array.from(requests, ([request, { note, endMs }]) => [request, note, endMs] as const),
    ...(round === undefined ? {} : { round: [round.id ?? null, round.undone, round.endMs] as const }),
  }
  return JSON.stringify(stored)
}
