/**
 * The calls that ask a lock's holder to release it, or that listen for such a request.
 *
 * The store keeps only the last request for a name: a random ID, which expires. A call begins with one command that
 * overwrites the ID (if it asks) or reads it (if it only listens), and remembers that ID. Any other ID that it reads
 * later belongs to a request made after it began. Unlike a counter, an ID cannot come back after the record has expired,
 * so nothing needs to be renewed, and a missing record means nothing.
 *
 * None of this touches the lock itself, so a failure here cannot weaken exclusion.
 */
import { EngineError } from '../../engine/engine.ts'
import { ClosedError } from '../../errors.ts'
import type { AcquireRequest } from '../acquire/request.ts'
import { attemptOnce, EXCLUSIVE_STRATEGY, waitInQueue } from '../acquire/wait.ts'
import { toUnavailableError } from '../commands/failures.ts'
import { Interrupt } from '../commands/interrupt.ts'
import type { HeldLease } from '../hold/lease.ts'
import type { Target } from '../targets/target.ts'
import { Busy, type LockCall } from '../waiting/lock-call.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import type { ReleaseRequestRole } from '../../options/options.ts'
import { RequestChannel, untilSettled } from './channel.ts'

/** The read after a grant may take this long even if `waitTime` is over, so that a healthy store can answer it. */
const MIN_FINAL_READ_MS = 100

/** Whether the lock has one name and one holder, and is of a type that uses notifications. */
export function supportsReleaseRequests({ type }: Target): boolean {
  return type === 'lock' || type === 'mutex' || type === 'fenced' || type === 'fair'
}

/** Implements `lock.requestRelease()`. @throws UnavailableError, WrongTypeError, ClosedError */
export async function requestRelease(runtime: LockRuntime, target: Target): Promise<void> {
  if (runtime.closed) throw new ClosedError(target.displayName)
  const deadlineMs = runtime.clock.now() + runtime.commands.timeoutMs
  // Makes `close()` wait for a request that is still waiting for its turn.
  runtime.beginRelease()
  try {
    await RequestChannel.of(runtime, target).begin(
      { asks: true, listens: false },
      { interrupt: new Interrupt(), deadlineMs, pollMs: undefined },
    )
  } catch (error) {
    throw error instanceof EngineError ? toUnavailableError(error, target.displayName) : error
  } finally {
    runtime.endRelease()
  }
}

/** Returns the wait of an acquire call that asks or listens. A call that re-enters a lease never runs it. */
export function acquireWithRole(role: ReleaseRequestRole): AcquireRequest['customWait'] {
  return async (runtime, call) => {
    const channel = RequestChannel.of(runtime, call.target)
    const { pollMs, waitTimeMs } = call.options
    const listener = await channel
      .begin(role, {
        interrupt: call,
        deadlineMs: giveUpAtMs(runtime, call),
        pollMs,
      })
      .catch((error: unknown) => {
        // An interruption does not stop the request that is in flight.
        if (role.asks && call.fired) call.recordChange()
        throw error
      })
    if (role.asks) call.recordChange()
    let result: HeldLease | Busy | undefined
    try {
      result = await (waitTimeMs === 0 ? attemptOnce : waitInQueue)(runtime, call, EXCLUSIVE_STRATEGY)
    } finally {
      if (result === undefined || result instanceof Busy) listener?.stop()
    }
    if (result instanceof Busy || listener === undefined) return result
    result.listenWith(listener)
    // The notification of a request may be lost or still on its way, and a superseded call must not start its work.
    // If the store is slow, the caller gets its lease anyway, and the signal aborts later.
    if (!listener.signal.aborted)
      await untilSettled(channel.read(), call, {
        clock: runtime.clock,
        ms: finalReadMs(runtime, call, result),
      })
    return result
  }
}

/** Returns the time until which a call's first command is retried, which is as long as its acquire would be. */
function giveUpAtMs({ commands, settings }: LockRuntime, call: LockCall): number {
  const retryUntilMs =
    call.deadlineMs === Infinity ? call.startedMs + settings.unavailableAfter : call.deadlineMs
  return Math.max(retryUntilMs, call.attemptDeadline(commands.timeoutMs))
}

function finalReadMs({ clock, commands }: LockRuntime, call: LockCall, { hold }: HeldLease): number {
  const attemptMs = call.attemptDeadline(commands.timeoutMs) - clock.now()
  return Math.min(Math.max(attemptMs, MIN_FINAL_READ_MS), hold.remainingMs / 2)
}
