import { diagnose, warn } from '../../diagnostics.js'
import type { BarePermits } from '../hold/open-permits.js'
import { HeldLease } from '../hold/lease.js'
import type { CallSite } from '../commands/call-sites.js'
import type { Hold } from '../hold/hold.js'

/** How long a grant from `acquire()` may go unchecked by its holder before a warning. */
const LONG_MS = 300_000

/** The call sites already reported, so that each gets one warning. */
const told = new Set<string>()

/** Warns about leases that keep being renewed although their holder has not checked them for a long time. */
export function tellForgotten({ grantedAtMs, leases }: Hold, nowMs: number): void {
  if (nowMs - grantedAtMs < LONG_MS) return
  for (const lease of leases) {
    if (!(lease instanceof HeldLease) || lease.origin === undefined || lease.running || lease.listened)
      continue
    if (nowMs - lease.lookedAtMs >= LONG_MS)
      tell({ what: `The lease of '${lease.lock}'`, title: lease.lock, origin: lease.origin }, LOOK_AT_IT)
  }
}

/** Warns about bare permits held for a long time. They never expire, so only their holder can return them. */
export function tellForgottenPermits(open: Iterable<BarePermits>, nowMs: number): void {
  for (const { running, grantedMs, title, origin } of open)
    if (!running && nowMs - grantedMs >= LONG_MS) tell({ what: `A permit of '${title}'`, title, origin }, '')
}

const LOOK_AT_IT = '. If it is held on purpose, listen to lease.signal, which tells of a loss'

/** What is held, and the call site that acquired it. */
interface Forgotten {
  readonly what: string
  readonly title: string
  readonly origin: CallSite | string
}

function tell({ what, title, origin }: Forgotten, advice: string): void {
  const site = String(origin)
  if (told.has(site)) return
  told.add(site)
  const message =
    `${what}, taken by acquire() at ${site}, has been held for more than ${String(LONG_MS / 60_000)} minutes, and nobody has ` +
    `looked at it or released it. If it was forgotten, others wait for nothing: release it, or use using()${advice}`
  diagnose(title, 'left-open', message)
  warn('HOLDFAST_LEFT_OPEN', message, title)
}
