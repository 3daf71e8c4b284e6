/**
 * The model of how a permit semaphore's total follows its callers' `permits` option. The counter records the last option
 * that equalled the total. Another option replaces the total only while the two are still equal, so a total stands even
 * if its writer does not know the record. `set` and `add` record a mark instead, which no option replaces.
 *
 *     other ──an option equals the total──▶ following ──a lower option──▶ capped
 *                                            ▲     ▲                        │
 *     marked ──────────resetTotal────────────┘     └──────the cap ends──────┘
 *
 * In a rolling deployment, two numbers are in use. If each caller applied its own, those with the higher one would keep
 * more permits taken than the others allow, and starve them. So a lower option applies at once, and caps the total for
 * a while. The cap is renewed while callers with that option are being refused.
 */
import type { PermitsSet, PermitsTotal, TotalSource } from '../operations/permits.ts'
import { countOf } from './count.ts'
import type { AppliedOption, KeyState } from './state.ts'

/** How long no option raises the total after one has lowered it. */
const CAP_MS = 60_000
/** The record of a total from `set` or `add`. To 0.2.0, it is an option that differs from every total. */
const MARK: AppliedOption = { permits: null }

/** One caller's view of a semaphore. */
export interface OptionContext {
  /** The caller's `permits` option. */
  readonly option: number | undefined
  /** How many permits the total has beside those in the counter. */
  readonly heldCount: number
  /** The server's wall clock. */
  readonly serverMs: number
}

/** Applies the caller's option, and creates a missing counter from it. Returns the same state if nothing changes. */
export function withOption(state: KeyState, { option, heldCount, serverMs }: OptionContext): KeyState {
  if (option === undefined || sourceOf(state, heldCount) === 'set') return state
  const adopted = (): KeyState => withCount(state, option - heldCount, { permits: option })
  if (state.value?.kind !== 'count') return adopted()
  const total = state.value.count + heldCount
  const record = followedOption(state, heldCount)
  if (record === undefined) return option === total ? adopted() : state
  if (option < total) return withCount(state, option - heldCount, capped(option, serverMs))
  if (record.cappedUntilMs === undefined) return option > total ? adopted() : state
  return record.cappedUntilMs > serverMs ? state : adopted()
}

/** Renews the cap for a refused caller whose option it protects. Waiting for half of it to pass keeps most refusals reads. */
export function withRenewedCap(state: KeyState, { option, heldCount, serverMs }: OptionContext): KeyState {
  const record = followedOption(state, heldCount)
  if (option === undefined || record?.cappedUntilMs === undefined || record.permits !== option) return state
  if (record.cappedUntilMs - serverMs > CAP_MS / 2) return state
  return withCount(state, option - heldCount, capped(option, serverMs))
}

/** Whether the time matters to {@link withOption} and {@link withRenewedCap}. */
export function dependsOnTime(
  state: KeyState,
  { option, heldCount }: Omit<OptionContext, 'serverMs'>,
): boolean {
  const record = followedOption(state, heldCount)
  if (option === undefined || record === undefined) return false
  return option < (record.permits ?? 0) || record.cappedUntilMs !== undefined
}

/** Stores the counter after `add`, whose total then stands. */
export function withMarkedCount(state: KeyState, count: number): KeyState {
  return withCount(state, count, MARK)
}

/** Applies `permits.set`, which also ends any cap. */
export function withSetTotal(state: KeyState, { permits, follows }: PermitsSet, heldCount: number): KeyState {
  const count = permits === undefined ? countOf(state) : permits - heldCount
  return count === undefined
    ? state
    : withCount(state, count, follows ? { permits: count + heldCount } : MARK)
}

/** Returns what decides the total. */
export function sourceOf(state: KeyState, heldCount: number): TotalSource {
  if (state.value?.kind === 'count' && state.value.option?.permits === null) return 'set'
  return followedOption(state, heldCount) === undefined ? 'other' : 'option'
}

/** Returns the field of a reply which says what overrides the caller's option. */
export function describeOption(
  state: KeyState,
  { option, heldCount }: Omit<OptionContext, 'serverMs'>,
): Pick<PermitsTotal, 'overriddenBy'> {
  if (option === undefined) return {}
  const source = sourceOf(state, heldCount)
  return source === 'other' || followedOption(state, heldCount)?.permits === option
    ? {}
    : { overriddenBy: source }
}

/** Returns the record, if the total follows it. */
function followedOption({ value }: KeyState, heldCount: number): AppliedOption | undefined {
  return value?.kind === 'count' && value.option?.permits === value.count + heldCount
    ? value.option
    : undefined
}

function withCount(state: KeyState, count: number, option: AppliedOption): KeyState {
  return { ...state, value: { kind: 'count', count, option } }
}

function capped(permits: number, serverMs: number): AppliedOption {
  return { permits, cappedUntilMs: serverMs + CAP_MS }
}

/** An {@link AppliedOption} in JSON. */
export type StoredOption = readonly [permits: number | null, cappedUntilMs?: number]

/** Converts a record to the form that SQL rows and ZooKeeper nodes store. */
export function encodeOption({ permits, cappedUntilMs }: AppliedOption): StoredOption {
  return cappedUntilMs === undefined ? [permits] : [permits, cappedUntilMs]
}

/** Returns the value of a stored counter. */
export function decodeCounterValue(count: number, stored: StoredOption | undefined): KeyState['value'] {
  if (stored === undefined) return { kind: 'count', count }
  const [permits, cappedUntilMs] = stored
  return {
    kind: 'count',
    count,
    option: cappedUntilMs === undefined ? { permits } : { permits, cappedUntilMs },
  }
}
