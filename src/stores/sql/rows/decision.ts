/** Runs a group of requests in order on the rows that were read, and determines which rows must be written. */
import { isGrant } from '../../../engine/grants.ts'
import { withoutExpired, FREE, type KeyState } from '../../../engine/model/state.ts'
import type { RowsSnapshot, Row, RowId } from '../dialects/dialect.ts'
import { waitlistIdOf, reservationIdOf } from '../dialects/names.ts'
import type { Processes } from '../sqlite-driver.ts'
import { decode, decodeWaitlist, encode } from './codec.ts'
import { releaseOrphans } from './orphans.ts'
import { SnapshotStore, type StateChange, type WakeUp } from './snapshot-store.ts'
import type { RowRequest, RowKey } from './request.ts'

/** The result of applying one request to the row states in memory. */
export interface RequestResult {
  readonly request: RowRequest
  readonly reply: object
  readonly wakeUps: readonly WakeUp[]
  /**
   * Whether the row must be written before this request is answered. True if the request may have changed the
   * row's state, or if `RowRequest.mustWrite` returned true.
   */
  readonly writes: boolean
}

/** The state of one row before and after a group of requests was applied in memory. */
export interface RowOutcome {
  readonly key: RowKey
  /** Undefined if the row does not exist. */
  readonly row: Row | undefined
  readonly before: KeyState
  readonly after: KeyState
  readonly isWritten: boolean
}

/** The replies to a group of requests, and the resulting row states. */
export interface Decision {
  /** The database's clock time at which the rows were read. */
  readonly nowMs: number
  readonly results: readonly RequestResult[]
  readonly outcomes: readonly RowOutcome[]
}

/** The rows that were read, and the means to tell which of their processes have ended. */
interface Situation extends RowsSnapshot {
  readonly processes: Processes | undefined
}

/**
 * Applies the requests to a snapshot in memory. A request that throws is rejected without effect, and the others
 * continue.
 */
export function applyRequestsInMemory(
  keys: readonly RowKey[],
  requests: readonly RowRequest[],
  situation: Situation,
): Decision {
  const { nowMs, rows } = situation
  const initialStates = new Map(keys.map(({ name, id }) => [name, withoutExpired(stateOf(rows, id), nowMs)]))
  const states = new Map<string, KeyState>()
  const orphanWakeUps: WakeUp[] = []
  let hasUnwrittenOrphans = false
  for (const key of keys) {
    const initialState = initialStates.get(key.name) ?? FREE
    const { state, wakeUps } = releaseOrphans(key.name, initialState, situation)
    states.set(key.name, withNextWaiters(state, key, situation))
    if (!key.isReservation) orphanWakeUps.push(...wakeUps)
    hasUnwrittenOrphans ||= state !== initialState
  }
  const results: RequestResult[] = []
  let isWriteForced = false
  for (const request of requests) {
    try {
      const store = new SnapshotStore(nowMs, states, request.waiterAlive)
      const reply = request.run(store)
      const { changes } = store
      for (const { name, after } of changes) states.set(name, after)
      const mustWrite = request.mustWrite(reply)
      isWriteForced ||= mustWrite
      const wakeUps = changes.flatMap((change) => change.wakeUp ?? [])
      // An attempt stores the release of orphans even if it fails, so that the waiter whose turn it is gets woken.
      const writes =
        mustWrite || changes.some(mayDiffer) || (hasUnwrittenOrphans && isGrant(request.operation))
      if (writes) wakeUps.push(...orphanWakeUps.splice(0))
      hasUnwrittenOrphans &&= !writes
      results.push({ request, reply, wakeUps, writes })
    } catch (error) {
      request.reject(error)
    }
  }
  const hasWrites = results.some(({ writes }) => writes)
  const outcomes = keys.map((key) => {
    const state = states.get(key.name) ?? FREE
    const after = key.isReservation ? state : { ...state, reservation: undefined, waitlist: undefined }
    const outcome = { key, row: rows.get(key.id), before: initialStates.get(key.name) ?? FREE, after }
    return { ...outcome, isWritten: hasWrites && needsWrite(outcome, isWriteForced) }
  })
  return { nowMs, results, outcomes }
}

/**
 * Whether a row stores an object that several processes use at once: a read lock, a fair lock or a semaphore.
 * A write to such a row can lose to other writers repeatedly. The row of an exclusive lock has little
 * contention, because its waiters do not store their state in it.
 */
export function isShared({ before, after }: RowOutcome): boolean {
  return [before, after].some(
    ({ holds, permits, fair, value }) =>
      (holds?.size ?? 0) + (permits?.size ?? 0) > 0 || fair !== undefined || value?.kind === 'count',
  )
}

function stateOf(rows: ReadonlyMap<RowId, Row>, id: RowId): KeyState {
  const row = rows.get(id)
  return row === undefined ? FREE : decode(row)
}

/**
 * Returns the state of a lock or semaphore, merged with its reservation and its waitlist, which say which waiter
 * is to be served next. The database stores them in separate rows, but the lock logic expects one state.
 */
function withNextWaiters(state: KeyState, key: RowKey, situation: Situation): KeyState {
  if (key.isReservation) return state
  const storedState = withoutExpired(stateOf(situation.rows, reservationIdOf(key.id)), situation.nowMs)
  const { reservation } = releaseOrphans(key.name, storedState, situation).state
  const waitlist = decodeWaitlist(situation.rows.get(waitlistIdOf(key.id))?.doc ?? '')
  return (reservation ?? waitlist) === undefined ? state : { ...state, reservation, waitlist }
}

/** Whether the state may have changed. States are immutable, so comparing their fields by reference is enough. */
function mayDiffer({ before, after }: StateChange): boolean {
  if (before === after) return false
  const fieldNames = Object.keys({ ...before, ...after }) as (keyof KeyState)[]
  return fieldNames.some((fieldName) => before[fieldName] !== after[fieldName])
}

function needsWrite(
  { before, after }: Pick<RowOutcome, 'before' | 'after'>,
  isWriteForced: boolean,
): boolean {
  if (before.value?.kind === 'unrelated') return false
  if (isWriteForced) return true
  const [oldColumns, newColumns] = [encode(before), encode(after)]
  return oldColumns.doc !== newColumns.doc || oldColumns.untilMs !== newColumns.untilMs
}
