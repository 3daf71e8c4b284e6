import { diagnose, warn } from '../../diagnostics.js'
import type { BarePermits } from '../hold/open-permits.js'
import { HeldLease } from '../hold/lease.js'
import type { CallSite } from '../commands/call-sites.js'
import type { Hold } from '../hold/hold.js'

/** What was taken by `acquire()` may be held for so long without a look of its holder. */
const LONG_MS = 300_000

/** What was told already: once for each place in the user's code. */
const told = new Set<string>()

/** Tells of leases that are renewed on and on, though nobody has released them or looked at them for long. */
export function tellForgotten({ grantedAtMs, leases }: Hold, nowMs: number): void {
  if (nowMs - grantedAtMs < LONG_MS) return
  for (const lease of leases) {
    if (!(lease instanceof HeldLease) || lease.origin === undefined || lease.running || lease.listened)
      continue
    if (nowMs - lease.lookedAtMs >= LONG_MS)
      tell({ what: `The lease of '${lease.lock}'`, title: lease.lock, origin: lease.origin }, LOOK_AT_IT)
  }
}

/** Tells of bare permits that have been out for long: they have no lease, and nobody but their holder gives them back. */
export function tellForgottenPermits(open: Iterable<BarePermits>, nowMs: number): void {
  for (const { running, grantedMs, title, origin } of open)
    if (!running && nowMs - grantedMs >= LONG_MS) tell({ what: `A permit of '${title}'`, title, origin }, '')
}

const LOOK_AT_IT = '. If it is held on purpose, listen to lease.signal, which tells of a loss'

/** What is held, and since which call. */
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
