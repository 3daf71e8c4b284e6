import { newDelivery } from '../../engine/engine.js'
import { resolveLeaseOptions } from '../../options/options.js'
import { systemClock } from '../../util/clock.js'
import { defer } from '../../util/defer.js'
import { inRootContext } from '../../util/root-context.js'
import { Backlog } from '../commands/backlog.js'
import { CallSite } from '../commands/call-sites.js'
import { Command } from '../commands/command.js'
import { Hold } from '../hold/hold.js'
import { LeaseLossReporter } from '../hold/lease-loss.js'
import { HeldLease } from '../hold/lease.js'
import type { Target } from '../targets/target.js'
import { LockCall } from '../waiting/lock-call.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'

/** Specimens are made anew, because V8 replaces a hidden class when an integer field first holds a fraction. */
const CALLS_PER_REFRESH = 1_000
export const SPECIMEN_TARGET: Target = { type: 'lock', name: '', displayName: '' }

/**
 * Keeps one unused object of each class that otherwise lives only as long as a call on a free lock. When V8 collects
 * garbage in an idle process, it drops the hidden classes that have no object, and all optimised code that relies on
 * them. A finished call would prevent that too, but it would keep its caller's data.
 */
export class Specimens {
  /** Set by the layer above. */
  lock: object | undefined
  ofCall: readonly object[] = []
  #callCount = 0

  countCall(runtime: LockRuntime): void {
    if (++this.#callCount % CALLS_PER_REFRESH !== 0) return
    // A specimen must see neither the caller's async context nor its stack.
    inRootContext(() => defer(() => (this.ofCall = createSpecimens(runtime))))
  }
}

/** The call is never begun, the command is never sent, and the hold ends before the watchdog sees it. */
function createSpecimens(runtime: LockRuntime): readonly object[] {
  const { clock, settings, commands } = runtime
  const [target, name, owner, onEnd] = [SPECIMEN_TARGET, '', '', (): void => undefined]
  const call = new LockCall(target, resolveLeaseOptions(undefined, settings, false), { clock, owner })
  const backlog = new Backlog(clock)
  const route = { name, backlog, line: backlog.urgent, call, limitMs: 0, delivery: newDelivery() }
  const options = { deadlineMs: 0, keepAlive: false }
  const command = new Command(commands, { operation: { op: 'lock.inspect', name }, options, ...route })
  const deadline = { clock, drift: 0, acknowledgement: { sentAtMs: 0, wallOffsetMs: 0, ttlMs: 0 } }
  const hold = new Hold({ target, owner, sentOnce: true, engine: '', onEnd, ...deadline })
  hold.end()
  const lease = new HeldLease(runtime, { target, hold, watched: false, renewedTtlMs: 0, maxHoldMs: 0 })
  const reporter = new LeaseLossReporter(name)
  reporter.end()
  const timer = systemClock.setTimer(onEnd, 0, false)
  timer.cancel()
  return [command, lease, reporter, reporter.signal, timer, new CallSite(0)]
}
