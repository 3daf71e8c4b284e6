import { systemClock, type Timer } from '../../util/clock.ts'
import { warn, diagnose } from '../../diagnostics.ts'
import { printable } from '../../identity.ts'
import { HeldLease } from '../hold/lease.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import type { UnleasedPermits } from '../hold/open-permits.ts'
import type { CallSite } from '../commands/call-sites.ts'
import type { Hold } from '../hold/hold.ts'

/** How long `close()` may wait for unreleased leases or permits before a warning is emitted. */
const CLOSE_WARNING_DELAY_MS = 1_000
/** The maximum number of leases and permit grants that the warning lists. */
const MAX_LISTED_GRANTS = 3
const CLOCK_STOPPED_ADVICE =
  'The clock is not advancing, so the drain never ends: advance the clock, or call close({ drain: 0 })'

/**
 * Emits one warning if `close()` is blocked for too long. That happens if leases or permits from `acquire()`
 * were never released, or if a manual clock is not advancing. Returns a function that cancels the warning.
 */
export function warnIfCloseBlocks(runtime: LockRuntime): () => void {
  const { clock } = runtime
  const timers = new Set<Timer>()
  const cancel = (): void => {
    for (const timer of timers) timer.cancel()
  }
  const emitWarning = (message: string | undefined): void => {
    if (message === undefined) return
    cancel()
    warn('HOLDFAST_LEFT_OPEN', printable(message))
  }
  const watchForStoppedClock = (): void => {
    const lastClockReadingMs = clock.now()
    const checkClockAdvanced = (): void => {
      if (clock.now() !== lastClockReadingMs) watchForStoppedClock()
      else
        emitWarning(
          `${describeUnreleasedGrants(runtime) ?? 'close() is waiting for running work to end'}. ${CLOCK_STOPPED_ADVICE}`,
        )
    }
    // A manual clock's timers do not keep the process alive, so use the system clock; otherwise the process
    // would exit without the warning.
    timers.add(systemClock.setTimer(checkClockAdvanced, CLOSE_WARNING_DELAY_MS, true))
  }
  timers.add(
    clock.setTimer(() => emitWarning(describeUnreleasedGrants(runtime)), CLOSE_WARNING_DELAY_MS, false),
  )
  if (clock !== systemClock) watchForStoppedClock()
  return cancel
}

function describeUnreleasedGrants(runtime: LockRuntime): string | undefined {
  const descriptions = [...describeOpenGrants(runtime)]
  if (descriptions.length === 0) return undefined
  const moreSuffix =
    descriptions.length > MAX_LISTED_GRANTS
      ? `, and ${String(descriptions.length - MAX_LISTED_GRANTS)} more`
      : ''
  return `close() is waiting for leases or permits from acquire() that were not released: ${descriptions.slice(0, MAX_LISTED_GRANTS).join(', ')}${moreSuffix}`
}

function* describeOpenGrants({ watchdog, openPermits }: LockRuntime): Iterable<string> {
  for (const { leases } of watchdog.holds())
    for (const lease of leases)
      if (lease instanceof HeldLease && lease.origin !== undefined && !lease.running)
        yield `'${lease.lock}' at ${String(lease.origin)}`
  for (const { running, displayName, origin } of openPermits.open())
    if (!running) yield `permits of '${displayName}' at ${String(origin)}`
}

/**
 * How long a lease or permit from `acquire()` may be held before a warning suggests that the application
 * forgot to release it. For a lease, the time restarts whenever the holder checks that it is still valid.
 */
const FORGOTTEN_AFTER_MS = 300_000

/** The call sites already reported, so that each site gets only one warning. */
const reportedSites = new Set<string>()

/**
 * Warns about leases that the application may have forgotten to release: the watchdog keeps renewing them,
 * but the holder has not checked their validity for a long time.
 */
export function warnOfForgottenLeases({ grantedAtMs, leases }: Hold, nowMs: number): void {
  if (nowMs - grantedAtMs < FORGOTTEN_AFTER_MS) return
  for (const lease of leases) {
    if (!(lease instanceof HeldLease) || lease.origin === undefined || lease.running || lease.signalRead)
      continue
    if (nowMs - Math.max(lease.checkedAtMs, lease.group?.checkedAtMs ?? -Infinity) >= FORGOTTEN_AFTER_MS)
      warnOfForgottenGrant(
        { subject: `The lease of '${lease.lock}'`, displayName: lease.lock, origin: lease.origin },
        SIGNAL_ADVICE,
      )
  }
}

/**
 * Warns about permits of a plain semaphore that have been held for a long time. Such permits have no lease
 * and never expire, so they stay taken until they are released.
 */
export function warnOfForgottenPermits(openGrants: Iterable<UnleasedPermits>, nowMs: number): void {
  for (const { running, grantedAtMs, displayName, origin } of openGrants)
    if (!running && nowMs - grantedAtMs >= FORGOTTEN_AFTER_MS)
      warnOfForgottenGrant({ subject: `A permit of '${displayName}'`, displayName, origin }, '')
}

const SIGNAL_ADVICE = '. If it is held on purpose, listen to lease.signal to detect a loss'

/** A lease or permit that may have been forgotten, and the call site that acquired it. */
interface ForgottenGrant {
  readonly subject: string
  readonly displayName: string
  readonly origin: CallSite | string
}

function warnOfForgottenGrant({ subject, displayName, origin }: ForgottenGrant, advice: string): void {
  const site = String(origin)
  if (reportedSites.has(site)) return
  reportedSites.add(site)
  const message =
    `${subject}, taken by acquire() at ${site}, has been held for more than ${String(FORGOTTEN_AFTER_MS / 60_000)} minutes ` +
    `without being checked or released. If it was forgotten, it blocks other callers: release it, or replace acquire() with using()${advice}`
  diagnose(displayName, 'left-open', message)
  warn('HOLDFAST_LEFT_OPEN', message, displayName)
}
