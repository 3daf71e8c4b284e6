/**
 * Local hand-off: when the last lease of an owner ends while other callers in this process are waiting, the
 * lock goes to the next caller without becoming free in between.
 *
 * If both callers use the watchdog, the next caller inherits the owner ID, deadline and renewal, and no
 * command is sent. Otherwise one command replaces the owner with a new one that has its own TTL and fencing
 * token. [hand-off-fairness.ts](hand-off-fairness.ts) limits how many hand-offs may follow each other.
 */
import type { ReleaseOutcome } from '../../diagnostics.js'
import type { NextCaller } from '../hold/hold-runtime.js'
import type { Hold } from '../hold/hold.js'
import { HeldLease } from '../hold/lease.js'
import { endHold } from '../hold/release.js'
import { typeOf } from '../targets/target.js'
import type { LockCall, PreviousHolder } from './lock-call.js'
import type { LockQueue } from './lock-queue.js'
import type { LockRuntime } from './lock-runtime.js'

/**
 * Returns the local caller that should receive the lock when `hold` ends. Returns undefined if no caller is
 * ready or other processes should go first.
 */
export function nextCallerOf(runtime: LockRuntime, hold: Hold): NextCaller | undefined {
  const queue = hold.transferable ? runtime.queues.find(hold.target) : undefined
  const call = queue?.nextHandOffRecipient(hold, isSafeToHandOff(hold))
  return queue === undefined || call === undefined ? undefined : new QueuedCaller(runtime, queue, call)
}

/**
 * Whether the hold can be passed directly to another local caller. The lock must certainly still be held. No
 * command for it, or duplicate of one, may be in flight, and no `minHold` may apply.
 */
function isSafeToHandOff(hold: Hold): boolean {
  const { held, doubtful, sentOnce, countFrozen, idle, keepMs } = hold
  return held && !doubtful && sentOnce && !countFrozen && idle && keepMs === 0
}

class QueuedCaller implements NextCaller {
  readonly #runtime: LockRuntime
  readonly #queue: LockQueue
  readonly #call: LockCall

  constructor(runtime: LockRuntime, queue: LockQueue, call: LockCall) {
    this.#runtime = runtime
    this.#queue = queue
    this.#call = call
  }

  canTakeOver({ count, remainingMs }: Hold): boolean {
    const { target, options } = this.#call
    const ttlMs = options.renewedTtlMs ?? this.#runtime.settings.lockWatchdogTimeout
    const needsToken = typeOf(target).hasTokens === true
    const fresh = remainingMs > ttlMs / 2 && remainingMs <= ttlMs
    return !needsToken && options.leaseMs === undefined && count === 1 && fresh
  }

  takeOver(hold: Hold): void {
    const { target, options } = this.#call
    const { renewedTtlMs, maxHoldMs } = options
    const leaseInit = { target, hold, watched: true, renewedTtlMs, maxHoldMs }
    this.#queue.handOffLease(this.#call, new HeldLease(this.#runtime, leaseInit))
  }

  replace(hold: Hold): Promise<ReleaseOutcome> {
    return new Promise((resolve) => {
      const settle: PreviousHolder['settle'] = (result) => {
        if (result === 'replaced') resolve('released')
        else
          resolve(
            endHold(this.#runtime, hold).then((outcome) =>
              result === 'unknown' ? stolenAsUnknown(outcome) : outcome,
            ),
          )
      }
      this.#queue.handOffByCommand(this.#call, { owner: hold.owner, settle })
    })
  }
}

/**
 * Converts the release outcome `stolen` to `unknown`. Used when a hand-off command got no reply: the store
 * may no longer have the owner ID simply because the hand-off succeeded.
 */
function stolenAsUnknown(outcome: ReleaseOutcome): ReleaseOutcome {
  return outcome === 'stolen' ? 'unknown' : outcome
}
