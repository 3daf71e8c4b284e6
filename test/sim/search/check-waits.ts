/** Checks how long calls waited in a run without faults, against "Order and waiting" in docs/guarantees.md. */
import { shareOf } from './check-leases.js'
import { describeCall, type Call, type History, type Hold } from './history.js'
import { objectsOf, type ObjectKind, type Scenario } from './scenario.js'

/** The objects whose waiters make reservations, and so have a bound. */
const RESERVING: readonly ObjectKind[] = [
  'lock',
  'fencedLock',
  'spinLock',
  'mutex',
  'readWriteLock',
  'permitSemaphore',
  'semaphore',
]
/** The longest time between polls, for the objects that do not rely on messages. */
const POLL_MS: Partial<Record<ObjectKind, number>> = { spinLock: 128, mutex: 500 }
const RESERVES_AFTER_MS = 1_000
/** The manual's allowance for yielding to other processes and for the pauses between attempts. */
const WAKE_UP_MS = 250
/** A reservation lets calls pass that began up to this much later than its own. */
const SIMULTANEOUS_MS = 500
/** The longest time for which the reservation of a waiter that has left can delay others. */
const STALE_RESERVATION_MS = 2_500

/** The longest time that one attempt can take: one round trip on Redis, and up to eight on a busy database. */
export function attemptMsOf({ store, processes }: Scenario): number {
  const roundTripMs = 3 * Math.max(...processes.map(({ latencyMs = 0.1 }) => latencyMs))
  return 1 + roundTripMs * (store === 'postgres' ? 8 : 1)
}

export function checkWaits(history: History, scenario: Scenario): void {
  const attemptMs = attemptMsOf(scenario)
  // c80bc81 neither makes nor honours reservations.
  const allReserve = scenario.processes.every(({ version }) => version !== 'c80bc81')
  const waiters = history.calls.filter(
    ({ outer, waitTimeMs, claim }) => outer === undefined && waitTimeMs > 0 && claim.share > 0,
  )
  const ttlMs = scenario.options.lockWatchdogTimeout
  for (const object of objectsOf(scenario)) {
    const ofObject = waiters.filter((call) => call.object === object)
    const reservers = ofObject.filter((call) => waitMsOf(call) >= RESERVES_AFTER_MS)
    const idleMs = (sinceMs: number) => {
      const mayBeReserved = reservers.some(
        (call) => call.startedMs < sinceMs && endOf(call) > sinceMs - STALE_RESERVATION_MS,
      )
      return (mayBeReserved ? STALE_RESERVATION_MS : WAKE_UP_MS + (POLL_MS[object] ?? 0)) + 3 * attemptMs
    }
    // Writers give way after at most `lockWatchdogTimeout`, and large requests after that or 5 s.
    const giveWayMs = Math.max(ttlMs, object === 'readWriteLock' ? 0 : 5_000) + STALE_RESERVATION_MS
    checkProgress(history, object, ofObject, { idle: idleMs, 'held back': () => giveWayMs + 3 * attemptMs })
  }
  for (const call of waiters.filter((waiter) => waitMsOf(waiter) > 4 * attemptMs)) {
    const wait = {
      history,
      call,
      attemptMs,
      ttlMs,
      rivals: waiters.filter((other) => other !== call && conflicts(other, call)),
      holds: history.holds.filter(
        (hold) => hold.call !== call && conflicts(hold.call, call) && hold.grantedMs < endOf(call),
      ),
    }
    if (call.object === 'fairLock') checkOrder(wait)
    if (allReserve && RESERVING.includes(call.object)) {
      checkBound(wait)
      checkOvertaking(wait)
    }
  }
}

interface Wait {
  readonly history: History
  readonly call: Call
  readonly attemptMs: number
  readonly ttlMs: number
  /** The other waiting calls for the same names. */
  readonly rivals: readonly Call[]
  /** The holds on the same names that began before the wait ended. */
  readonly holds: readonly Hold[]
}

const conflicts = (a: Call, b: Call): boolean => a.claim.names.some((name) => b.claim.names.includes(name))
const endOf = (call: Call): number => call.waitEndedMs ?? Infinity
const waitMsOf = (call: Call): number => endOf(call) - call.startedMs
const releaseOf = (hold: Hold): number => hold.releasedMs ?? Infinity

function checkOrder({ history, call, holds, attemptMs }: Wait): void {
  // A first attempt is sent twice if the server does not know its script yet.
  const overtaker = holds.find(
    (hold) =>
      hold.call.outer === undefined &&
      hold.call.startedMs > call.startedMs + 2 * attemptMs &&
      hold.grantedMs < endOf(call) - attemptMs,
  )
  if (overtaker !== undefined)
    history.report(
      'order',
      `${describeCall(overtaker.call)} overtook ${describeCall(call)}`,
      overtaker.grantedMs,
    )
}

/**
 * Looks for long spans without a grant in which some waiter could have been served. That need not be the same call
 * throughout, or callers with a short `waitTime` could be shut out unnoticed.
 */
function checkProgress(
  history: History,
  object: ObjectKind,
  waiters: readonly Call[],
  limitsMs: Record<'idle' | 'held back', (sinceMs: number) => number>,
): void {
  const waiting = new Set<Call>()
  const held = new Set<Hold>()
  const sinceMs = new Map<keyof typeof limitsMs, number>()
  const changes = [
    ...waiters.flatMap((call) => [
      { atMs: call.startedMs, apply: () => waiting.add(call) },
      { atMs: endOf(call), apply: () => waiting.delete(call) },
    ]),
    ...history.holds
      .filter(({ call }) => call.object === object)
      .flatMap((hold) => [
        { atMs: hold.grantedMs, apply: () => held.add(hold), isGrant: true },
        { atMs: releaseOf(hold), apply: () => held.delete(hold) },
      ]),
  ]
  const heldShareOf = (call: Call) => shareOf([...held].filter((hold) => conflicts(hold.call, call)))
  // The multi-locks of one process take turns if they share a member.
  const isMulti = ({ claim }: Call) => claim.names.length > 1
  const mayWaitForTurn = (call: Call) =>
    isMulti(call) &&
    [...waiting].some(
      (other) =>
        other.process === call.process && isMulti(other) && conflicts(other, call) && heldShareOf(other) > 0,
    )
  const couldBeServed = {
    idle: (call: Call) => heldShareOf(call) === 0 && !mayWaitForTurn(call),
    'held back': (call: Call) => heldShareOf(call) + call.claim.share <= 1 && !mayWaitForTurn(call),
  }
  for (const change of changes.sort((a, b) => a.atMs - b.atMs)) {
    change.apply()
    for (const check of ['idle', 'held back'] as const) {
      const startMs = sinceMs.get(check) ?? change.atMs
      if (change.atMs > startMs && change.atMs - startMs > limitsMs[check](startMs)) {
        history.report(
          check,
          `no waiter on ${object} was served for ${Math.round(change.atMs - startMs)} ms, although one could have been`,
          startMs,
        )
        return
      }
      if (![...waiting].some(couldBeServed[check])) sinceMs.delete(check)
      else sinceMs.set(check, 'isGrant' in change ? change.atMs : startMs)
    }
  }
}

function checkBound({ history, call, rivals, holds, attemptMs, ttlMs }: Wait): void {
  const holdMs =
    holds.reduce((longest, hold) => Math.max(longest, releaseOf(hold) - hold.grantedMs), 0) + attemptMs
  const isShared = [call, ...rivals].some(({ claim }) => claim.share < 1)
  // "Longer holds can starve them."
  if (isShared && holdMs > Math.min(ttlMs, 5_000)) return
  const longerWaiters = rivals.filter(
    (rival) => rival.startedMs <= call.startedMs + SIMULTANEOUS_MS && endOf(rival) > call.startedMs,
  ).length
  // Single attempts are never held back, and neither is the adoption of a detached lease.
  const exemptHolds = holds.filter(
    (hold) => hold.grantedMs > call.startedMs && hold.call.waitTimeMs === 0,
  ).length
  const boundMs =
    Math.max(RESERVES_AFTER_MS, holdMs + (POLL_MS[call.object] ?? 0)) +
    holdMs +
    WAKE_UP_MS +
    3 * attemptMs +
    longerWaiters * (2 * holdMs + 750) +
    exemptHolds * holdMs +
    (isShared ? 6 * holdMs + 2_000 : 0)
  // "After 6 s of waiting, these times and the fractions below grow by a second."
  const limitMs = boundMs > 6_000 ? boundMs + 1_000 * (1 + longerWaiters) : boundMs
  if (waitMsOf(call) > limitMs)
    history.report(
      'starved',
      `${describeCall(call)} waited ${Math.round(waitMsOf(call))} ms; the bound is ${Math.round(limitMs)} ms`,
      call.startedMs,
    )
}

/** Once the longest waiter has its reservation, later callers wait for it. Behind long holds it gives way instead. */
function checkOvertaking({ history, call, rivals, holds, attemptMs }: Wait): void {
  const during = holds.filter((hold) => releaseOf(hold) > call.startedMs)
  if (call.claim.share < 1 || during.some((hold) => releaseOf(hold) - hold.grantedMs > SIMULTANEOUS_MS))
    return
  const isEarlier = ({ startedMs }: Call) => startedMs <= call.startedMs + SIMULTANEOUS_MS + attemptMs
  const longestSinceMs = Math.max(call.startedMs + RESERVES_AFTER_MS, ...rivals.filter(isEarlier).map(endOf))
  const reservedMs = longestSinceMs + SIMULTANEOUS_MS + WAKE_UP_MS + 3 * attemptMs
  const overtakers = during.filter(
    ({ call: other, grantedMs }) =>
      other.outer === undefined &&
      other.waitTimeMs > 0 &&
      !isEarlier(other) &&
      grantedMs > reservedMs &&
      grantedMs < call.startedMs + 6_000,
  )
  // A call reserves only once it has been overtaken.
  const [, overtaker] = overtakers.filter(
    ({ grantedMs }, i) => i === 0 || grantedMs > (overtakers[0]?.grantedMs ?? 0) + SIMULTANEOUS_MS,
  )
  if (overtaker !== undefined)
    history.report(
      'starved',
      `${describeCall(overtaker.call)} passed the reservation of ${describeCall(call)}`,
      overtaker.grantedMs,
    )
}
