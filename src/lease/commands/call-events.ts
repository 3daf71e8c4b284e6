/**
 * Publishes the events of a call on the diagnostics channels. A call for one member of a multi-lock or quorum
 * lock is reported as part of the call for the whole group.
 */
import { diagnose, events, serialisable, type WakeupEvent } from '../../diagnostics.ts'
import type { CallRuntime } from './call-runtime.ts'
import type { Call } from './call.ts'

/** Publishes the `start` event. */
export function publishStart(runtime: CallRuntime, call: Call): void {
  if (call.parent !== undefined || !events.start.hasSubscribers) return
  const { displayName: lock, type, options } = call
  events.start.publish({
    lock,
    waitTime: options.waitTimeMs,
    type,
    engine: engineName(runtime),
    call: call.handle,
  })
}

/**
 * Records that a call has to wait: starts the monitor that warns about long waits, and publishes the `wait`
 * event once per call. `blocker` is the current holder of the lock.
 */
export function beginWait(
  runtime: CallRuntime,
  call: Call,
  blocker?: { readonly holder: string; readonly ttlMs: number },
): void {
  runtime.waitMonitor.begin()
  const rootCall = call.parent ?? call
  rootCall.hasWaited = true
  // Publish the event at most once, and not after the call has ended. A call may already have timed out here,
  // because the local queue polls on behalf of its calls and the reply can arrive late.
  if (!events.wait.hasSubscribers || !rootCall.takeWaitEvent()) return
  const { displayName: lock, type } = rootCall
  const event = {
    lock,
    holder: blocker?.holder,
    holderTtl: blocker?.ttlMs,
    type,
    engine: engineName(runtime),
  }
  events.wait.publish({ ...event, call: rootCall.handle })
}

/**
 * Publishes the `wakeup` event, which reports that a waiter is about to try the lock again. The waiter is
 * either a single call or a local queue that tries on behalf of all its calls.
 */
export function publishWakeup(
  runtime: Pick<CallRuntime, 'commands'>,
  callOrQueue: Call | Pick<Call, 'displayName' | 'type'>,
  cause: WakeupEvent['cause'],
): void {
  if (!events.wakeup.hasSubscribers) return
  const { displayName: lock, type } = callOrQueue
  const call = 'parent' in callOrQueue ? (callOrQueue.parent ?? callOrQueue).handle : undefined
  events.wakeup.publish({ lock, cause, type, engine: engineName(runtime), call })
}

/** Publishes the `granted` event. `token` is 0 or omitted if the lock or semaphore has no fencing tokens. */
export function publishGranted(
  runtime: CallRuntime,
  call: Call,
  grant: { readonly owner: string; readonly holdCount: number; readonly token?: number },
): void {
  if (call.parent !== undefined || !events.granted.hasSubscribers) return
  const { owner, holdCount, token = 0 } = grant
  // Build the event as a single object literal, because merging several objects is many times slower.
  events.granted.publish({
    lock: call.displayName,
    owner,
    waited: call.waitedMs,
    holdCount,
    type: call.type,
    engine: engineName(runtime),
    call: call.handle,
    token: token === 0 ? undefined : token,
  })
}

/** Publishes the `timeout` event. */
export function publishTimeout(runtime: CallRuntime, call: Call): void {
  if (call.parent !== undefined || !events.timeout.hasSubscribers) return
  const { displayName: lock, type, waitedMs } = call
  events.timeout.publish({ lock, waited: waitedMs, type, engine: engineName(runtime), call: call.handle })
}

/** Publishes `aborted` if the call was interrupted, otherwise `failed`. Returns the error. */
export function publishFailure(runtime: CallRuntime, call: Call, error: unknown): unknown {
  const { parent, fired, displayName: lock, type } = call
  if (parent !== undefined || !(fired ? events.aborted : events.failed).hasSubscribers) return error
  const event = { lock, waited: call.waitedMs, type, engine: engineName(runtime), call: call.handle }
  if (fired) events.aborted.publish(serialisable({ ...event, reason: error }))
  else events.failed.publish(serialisable({ ...event, error }))
  return error
}

/**
 * Emits a diagnostic event if the server applied an operation but refused to publish the notification that
 * wakes waiters.
 */
export function reportIfPublishRefused(
  displayName: string,
  changeDescription: string,
  outcome: string,
): void {
  if (outcome === 'unannounced')
    diagnose(
      displayName,
      outcome,
      `The server refused to publish ${changeDescription}; waiters will detect it by polling`,
    )
}

function engineName(runtime: Pick<CallRuntime, 'commands'>): string {
  return runtime.commands.engine.name
}
