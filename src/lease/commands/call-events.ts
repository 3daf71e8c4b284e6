/** What a call tells through the diagnostics channels. Of a part of another call that one tells. */
import { diagnose, events, type WakeupEvent } from '../../diagnostics.js'
import type { CallRuntime } from './call-runtime.js'
import type { Call } from './call.js'

/** The call begins. */
export function publishStart(runtime: CallRuntime, call: Call): void {
  if (call.parent !== undefined || !events.start.hasSubscribers) return
  const { title: lock, type, options } = call
  events.start.publish({ lock, waitTime: options.waitTimeMs, type, engine: engineOf(runtime), call })
}

/** The call has to wait: it is looked after from now on, and told of once. `seen`: who holds what it waits for. */
export function beginWait(
  runtime: CallRuntime,
  call: Call,
  seen?: { readonly holder: string; readonly ttlMs: number },
): void {
  runtime.longWaits.begin()
  const teller = call.parent ?? call
  // A look for all that wait may be answered when this one has left.
  if (!events.wait.hasSubscribers || !teller.takeAnnouncement()) return
  const { title: lock, type } = teller
  const event = { lock, holder: seen?.holder, holderTtl: seen?.ttlMs, type, engine: engineOf(runtime) }
  events.wait.publish({ ...event, call: teller })
}

/** The call is about to try again. */
export function publishWakeup(
  runtime: Pick<CallRuntime, 'commands'>,
  call: Call,
  cause: WakeupEvent['cause'],
): void {
  if (!events.wakeup.hasSubscribers) return
  const { title: lock, type, parent = call } = call
  events.wakeup.publish({ lock, cause, type, engine: engineOf(runtime), call: parent })
}

/** The call has what it wanted. `token`: 0, or omitted, if the object has none. */
export function publishGranted(
  runtime: CallRuntime,
  call: Call,
  grant: { readonly owner: string; readonly holdCount: number; readonly token?: number },
): void {
  if (call.parent !== undefined || !events.granted.hasSubscribers) return
  const { owner, holdCount, token = 0 } = grant
  // In one piece: one that is put together of several takes many times as long.
  events.granted.publish({
    lock: call.title,
    owner,
    waited: call.waitedMs,
    holdCount,
    type: call.type,
    engine: engineOf(runtime),
    call,
    token: token === 0 ? undefined : token,
  })
}

/** The waiting is over, in vain. */
export function publishTimeout(runtime: CallRuntime, call: Call): void {
  if (call.parent !== undefined || !events.timeout.hasSubscribers) return
  const { title: lock, type, waitedMs: waited } = call
  events.timeout.publish({ lock, waited, type, engine: engineOf(runtime), call })
}

/** The call was aborted, or not served. Returns the error. */
export function publishFailure(runtime: CallRuntime, call: Call, error: unknown): unknown {
  const { parent, fired, title: lock, type } = call
  if (parent !== undefined || !(fired ? events.aborted : events.failed).hasSubscribers) return error
  const event = { lock, waited: call.waitedMs, type, engine: engineOf(runtime), call }
  if (fired) events.aborted.publish({ ...event, reason: error })
  else events.failed.publish({ ...event, error })
  return error
}

/** Tells if the server has done what it was asked for, but may not publish it. */
export function tellUnannounced(title: string, what: string, outcome: string): void {
  if (outcome === 'unannounced')
    diagnose(title, outcome, `The server refused to publish ${what}; waiters find out by polling`)
}

function engineOf(runtime: Pick<CallRuntime, 'commands'>): string {
  return runtime.commands.engine.name
}
