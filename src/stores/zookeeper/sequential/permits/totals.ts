import type { Delivery } from '../../../../engine/engine.js'
import { countOf, counting, fits, FOREIGN, foreign, noted, noteOf } from '../../../../engine/model/count.js'
import { remove } from '../../../../engine/model/semaphore.js'
import { unchanged, type KeyState, type Step } from '../../../../engine/model/state.js'
import type {
  ForeignReply,
  PermitsAdd,
  PermitsAddReply,
  PermitsSet,
  PermitsSetReply,
  SemaphoreDelete,
  SemaphoreDeleteReply,
} from '../../../../engine/operations.js'
import type { CounterUpdate, Counters } from '../counters.js'

const kind = 'permits'
/** How long the note of a change is kept, by which a repeated one knows that it was made. */
const requestMs = 60_000

/** What one read shows of a semaphore. */
export interface TotalSnapshot {
  /** How many permits there are in all; undefined if that has not been set. */
  readonly total: number | undefined | 'foreign'
  /** Without a queue there are neither reservations nor waiters of other programs, which saves a request. */
  readonly hasQueue: boolean
}

/** Reads the total. If there is none, it is set to `initial`. */
export function readTotal(
  counters: Counters,
  { name, initial }: { readonly name: string; readonly initial: number | undefined },
  delivery: Delivery,
): Promise<TotalSnapshot> {
  const step: CounterUpdate<TotalSnapshot>['step'] = (state, _, { hasQueue }) => {
    if (foreign(state)) return unchanged(state, { total: 'foreign', hasQueue })
    const total = countOf(state)
    if (total !== undefined || initial === undefined) return unchanged(state, { total, hasQueue })
    return unchanged(counting(state, initial), { total: initial, hasQueue })
  }
  return counters.apply({ name, kind, step }, delivery)
}

/** Sets how many there are, or does so only where nobody has. */
export function setTotal(
  counters: Counters,
  operation: PermitsSet<'permits.set' | 'permits.try-set'>,
  delivery: Delivery,
): Promise<PermitsSetReply> {
  const { op, permits } = operation
  const next = (count: number | undefined): number | undefined =>
    op === 'permits.try-set' && count !== undefined ? undefined : permits
  return changeTotal(counters, { ...operation, next, refusal: 'exists' }, delivery)
}

/** Changes how many there are. */
export function addToTotal(
  counters: Counters,
  operation: PermitsAdd,
  delivery: Delivery,
): Promise<PermitsAddReply> {
  const { permits, total = 0 } = operation
  const next = (count = total): number | undefined => (fits(count + permits) ? count + permits : undefined)
  return changeTotal(counters, { ...operation, next, refusal: 'overflow' }, delivery)
}

/** Forgets how many there are. What is out stays so. */
export function deleteTotal(
  counters: Counters,
  operation: SemaphoreDelete,
  delivery: Delivery,
): Promise<SemaphoreDeleteReply> {
  const step = (state: KeyState, nowMs: number): Step<SemaphoreDeleteReply> => remove(state, operation, nowMs)
  return counters.apply({ name: operation.name, kind, step }, delivery)
}

type ChangeReply<Refusal extends string> = ForeignReply | { readonly outcome: 'set' | Refusal }

interface TotalChange<Refusal extends string> {
  readonly name: string
  readonly request: string
  /** What becomes of the number; undefined: it stays, and the outcome is `otherwise`. */
  readonly next: (count: number | undefined) => number | undefined
  readonly refusal: Refusal
}

/** Makes a change once, however often it is asked for: its note has the outcome. */
function changeTotal<Refusal extends string>(
  counters: Counters,
  { name, request, next, refusal }: TotalChange<Refusal>,
  delivery: Delivery,
): Promise<ChangeReply<Refusal>> {
  const step = (state: KeyState, nowMs: number): Step<ChangeReply<Refusal>> => {
    if (foreign(state)) return unchanged(state, FOREIGN)
    const recorded = noteOf(state, { request })
    if (recorded !== undefined) return unchanged(state, { outcome: recorded === refusal ? refusal : 'set' })
    const total = next(countOf(state))
    const outcome = total === undefined ? refusal : 'set'
    const withRecord = noted(state, { request, requestMs }, { note: outcome, nowMs })
    return unchanged(total === undefined ? withRecord : counting(withRecord, total), { outcome })
  }
  return counters.apply({ name, kind, step }, delivery)
}
