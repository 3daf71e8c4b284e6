import { diagnose, events, serialisable, warn } from '../../diagnostics.ts'
import { printable } from '../../identity.ts'
import { isAwaitedByHolder } from './awaiting.ts'
import type { LockCall } from '../waiting/lock-call.ts'
import type { HeldLease } from '../hold/lease.ts'
import { SITE_NOT_CAPTURED } from '../commands/call-sites.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import type { EnclosingLease } from '../hold/scope.ts'
import { addIfNew } from '../../util/objects.ts'

/** How long a call may wait for a lease that encloses it before a warning is emitted. */
const SELF_WAIT_WARNING_DELAY_MS = 1_000

/** The warnings already emitted, so that each appears once per call site. */
const emittedWarnings = new Set<string>()

/**
 * Reports a call that re-entered a lease through its async context although the holder does not await it: with
 * an event every time, and a warning once. The call may be unrelated work that inherited the context from an
 * event, queue, timer, server or batch. The caller must await this function, or the stack trace will not reach
 * the holder.
 */
export async function warnIfNotAwaited(
  runtime: LockRuntime,
  call: LockCall,
  { lease, entry }: EnclosingLease,
): Promise<void> {
  // Bun's stack traces omit the names of holder frames, so every nested call would look unrelated.
  if (entry === undefined || 'bun' in process.versions) return
  const awaitStatus = await isAwaitedByHolder(entry)
  if (awaitStatus === 'yes') return
  const isStatusUnknown = awaitStatus === 'unseen'
  const site = callSiteOf(call)
  if (events.unawaited.hasSubscribers) {
    const { displayName: lock, type } = call
    const engine = runtime.commands.engine.name
    const outcome = isStatusUnknown ? 'unseen' : 'not-awaited'
    events.unawaited.publish(serialisable({ lock, type, engine, outcome, place: site }))
  }
  warnOnce(
    isStatusUnknown ? 'HOLDFAST_AWAITS_UNSEEN' : 'HOLDFAST_NOT_AWAITED',
    isStatusUnknown ? '' : site,
    () => {
      const reentryDescription = `Lock '${call.displayName}' was re-entered at ${site}, in the async context of its holder at ${holderSiteOf(lease)}`
      return `${reentryDescription}${isStatusUnknown ? NO_ASYNC_TRACE_EXPLANATION : ', but the holder does not appear to await this call'}. ${NOT_AWAITED_ADVICE}`
    },
  )
}

/**
 * The explanation in the `HOLDFAST_AWAITS_UNSEEN` warning. That warning is emitted only once per process,
 * because correct code can trigger it at many call sites.
 */
const NO_ASYNC_TRACE_EXPLANATION =
  '. Holdfast cannot check whether the holder awaits this or other nested calls, because the program is bundled into ' +
  'one file, its async functions are transpiled, or Node.js runs with --no-async-stack-traces'

const NOT_AWAITED_ADVICE =
  "If the call is part of the holder's work, pass the lease as its within option. To keep out listeners, queues and " +
  "timers, re-enter only with that option, instead of lease.run() or nesting: 'context'"

/**
 * Schedules a warning for a call that waits for a lock from inside the callback of that lock's holder. If the
 * holder awaits the call, the two are deadlocked. The warning is emitted only if the call is still waiting
 * after a delay.
 */
export function scheduleSelfWaitWarning({ clock }: LockRuntime, call: LockCall): void {
  const lease = call.blockingLease?.lease
  if (lease === undefined || call.parent !== undefined) return
  const timer = clock.setTimer(
    () => {
      if (!lease.live) return
      const site = callSiteOf(call)
      const message = warnOnce(
        'HOLDFAST_SELF_WAIT',
        site,
        () =>
          `Waiting for lock '${call.displayName}' at ${site}, in the async context of its holder at ${holderSiteOf(lease)}. ` +
          'If the holder awaits this call, this is a deadlock: wrap the call in lease.run(), or pass the lease as the within option',
      )
      if (message !== undefined) diagnose(call.displayName, 'self-wait', message)
    },
    SELF_WAIT_WARNING_DELAY_MS,
    false,
  )
  call.onceEnded(() => timer.cancel())
}

function callSiteOf({ site, parent }: LockCall): string {
  return String(site ?? parent?.site ?? SITE_NOT_CAPTURED)
}

function holderSiteOf({ origin }: HeldLease): string {
  return String(origin ?? SITE_NOT_CAPTURED)
}

/**
 * Emits a warning once per code and call site, and returns the message if it was emitted. The message is
 * built lazily, because resolving a call site is slow.
 */
function warnOnce(code: string, site: string, buildMessage: () => string): string | undefined {
  if (!addIfNew(emittedWarnings, `${code} ${site}`)) return undefined
  const printableMessage = printable(buildMessage())
  warn(code, printableMessage)
  return printableMessage
}
