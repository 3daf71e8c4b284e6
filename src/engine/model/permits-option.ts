/**
 * The model of how a permit semaphore's total follows its callers' `permits` option. The counter records the last option
 * that equalled the total. Another option replaces the total only while the two are still equal, so a total that was
 * set by hand stands, even if its writer does not know the record.
 *
 *     by hand ──an option equals the total──▶ following ──a lower option──▶ capped
 *        ▲                                     │     ▲                        │
 *        └──────────────set, add───────────────┘     └──────the cap ends──────┘
 *
 * In a rolling deployment, two numbers are in use. If each caller applied its own, those with the higher one would keep
 * more permits taken than the others allow, and starve them. So a lower option applies at once, and caps the total for
 * a while. The cap is renewed while callers with that option are being refused.
 */
import type { AppliedOption, KeyState } from './state.js'

/** How long no option raises the total after one has lowered it. */
const CAP_MS = 60_000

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
  if (option === undefined) return state
  const adopted = (): KeyState => withTotal(state, heldCount, { permits: option })
  if (state.value?.kind !== 'count') return adopted()
  const total = state.value.count + heldCount
  const record = followedOption(state, heldCount)
  if (record === undefined) return option === total ? adopted() : state
  if (option < total) return withTotal(state, heldCount, capped(option, serverMs))
  if (record.cappedUntilMs === undefined) return option > total ? adopted() : state
  return record.cappedUntilMs > serverMs ? state : adopted()
}

/** Renews the cap for a refused caller whose option it protects. Waiting for half of it to pass keeps most refusals reads. */
export function withRenewedCap(state: KeyState, { option, heldCount, serverMs }: OptionContext): KeyState {
  const record = followedOption(state, heldCount)
  if (record?.cappedUntilMs === undefined || record.permits !== option) return state
  if (record.cappedUntilMs - serverMs > CAP_MS / 2) return state
  return withTotal(state, heldCount, capped(option, serverMs))
}

/** Whether the time matters to {@link withOption} and {@link withRenewedCap}. */
export function dependsOnTime(
  state: KeyState,
  { option, heldCount }: Omit<OptionContext, 'serverMs'>,
): boolean {
  const record = followedOption(state, heldCount)
  if (option === undefined || record === undefined) return false
  return option < record.permits || record.cappedUntilMs !== undefined
}

/** Marks the total as set by hand. */
export function withoutOption(state: KeyState): KeyState {
  const { value } = state
  return value?.kind === 'count' ? { ...state, value: { kind: 'count', count: value.count } } : state
}

/** Returns the field of a reply which says that the total follows another caller's option. */
export function describeOption(
  state: KeyState,
  { option, heldCount }: Omit<OptionContext, 'serverMs'>,
): { readonly followsOtherOption?: true } {
  const record = followedOption(state, heldCount)
  return option === undefined || record === undefined || record.permits === option
    ? {}
    : { followsOtherOption: true }
}

/** Returns the record, unless the total was set by hand. */
function followedOption({ value }: KeyState, heldCount: number): AppliedOption | undefined {
  return value?.kind === 'count' && value.option?.permits === value.count + heldCount
    ? value.option
    : undefined
}

function withTotal(state: KeyState, heldCount: number, option: AppliedOption): KeyState {
  return { ...state, value: { kind: 'count', count: option.permits - heldCount, option } }
}

function capped(permits: number, serverMs: number): AppliedOption {
  return { permits, cappedUntilMs: serverMs + CAP_MS }
}

/** An {@link AppliedOption} in JSON. */
export type StoredOption = readonly [permits: number, cappedUntilMs?: number]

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
