import type { ReleaseOutcome } from '../../diagnostics.js'
import { newDelivery, type Delivery } from '../../engine/engine.js'
import type { LeaveReply, ReleaseReply } from '../../engine/operations.js'
import { tellUnannounced } from '../commands/call-events.js'
import type { CommandTerms } from '../commands/commands.js'
import { retry } from '../commands/retry.js'
import { worthRetrying } from '../commands/failures.js'
import { ENTOMB_MS, endOperation } from './compensation.js'
import type { HoldRuntime } from './hold-runtime.js'
import { typeOf } from '../targets/target.js'
import type { Hold } from './hold.js'

/** Lowers the hold count when a lease other than the last one is released. Never rejects. */
export function leaveHold(runtime: HoldRuntime, hold: Hold): Promise<ReleaseOutcome> {
  const lost = lossOutcome(hold)
  if (lost !== undefined) return Promise.resolve(lost)
  return hold.serially(() => leave(runtime, hold))
}

/** Ends an owner after its last lease. Never rejects. */
export function endHold(runtime: HoldRuntime, hold: Hold): Promise<ReleaseOutcome> {
  const lost = lossOutcome(hold)
  if (lost !== undefined) {
    // The key may outlive the local deadline, because of the drift allowance or a machine's sleep, so release
    // it rather than make others wait. Likewise, some permits of a lost lease may still exist.
    const left = hold.lossReason === 'expired' || typeOf(hold.target).shared !== undefined
    if (left) void hold.lastly(() => finish(runtime, hold, false))
    return Promise.resolve(lost)
  }
  // Nearly always no other command of this owner is under way.
  return hold.idle ? finish(runtime, hold, true) : hold.lastly(() => finish(runtime, hold, true))
}

function lossOutcome(hold: Hold): ReleaseOutcome | undefined {
  switch (hold.lossReason) {
    case 'expired':
    case 'stolen':
    case 'unknown':
      return hold.lossReason
    default:
      // After `max-hold` and `closed` the key is still ours until its TTL, and can be freed.
      return undefined
  }
}

async function leave(runtime: HoldRuntime, hold: Hold): Promise<ReleaseOutcome> {
  const { commands, clock } = runtime
  const count = hold.count - 1
  const operation = typeOf(hold.target).leave(hold.target, hold.owner, count)
  if (hold.frozen || operation === undefined) return 'still-held'
  try {
    const deadlineMs = clock.now() + commands.timeoutMs
    const reply: LeaveReply = await commands.send(operation, newDelivery(), { deadlineMs, keepAlive: true })
    if (reply.outcome === 'kept') {
      hold.counted(count)
      return 'still-held'
    }
    hold.vanished()
    return lossOutcome(hold) ?? 'unknown'
  } catch {
    // The count in the engine is unknown now; the final release removes the owner whatever its count.
    hold.freezeCount()
    return 'still-held'
  }
}

function finish(runtime: HoldRuntime, hold: Hold, keepAlive: boolean): Promise<ReleaseOutcome> {
  const { commands, clock } = runtime
  const entombMs = hold.once && !hold.frozen ? 0 : ENTOMB_MS
  const delivery = newDelivery()
  const ending = { runtime, hold, entombMs, delivery }
  const send = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive }
  return commands.send(endOperation(hold, entombMs), delivery, send).then(
    (reply) => judge(hold, reply, { delivery, nowMs: clock.now() }),
    (error: unknown) => persist(ending, send, error),
  )
}

/** A final release that is under way. */
export interface Ending {
  readonly runtime: HoldRuntime
  readonly hold: Hold
  readonly entombMs: number
  readonly delivery: Delivery
}

/** Retries a release, which is idempotent, until the command's deadline. Then continues in the background. */
export async function persist(ending: Ending, send: CommandTerms, failed: unknown): Promise<ReleaseOutcome> {
  const { runtime, hold, entombMs, delivery } = ending
  const { commands, clock, compensations } = runtime
  try {
    const reply = await retry(commands, {
      failed,
      attempt: () => commands.send(endOperation(hold, entombMs), delivery, send),
      goesOn: (error, atMs) => worthRetrying(error) && atMs < send.deadlineMs,
      keepAlive: send.keepAlive,
    })
    return judge(hold, reply, { delivery, nowMs: clock.now() })
  } catch {
    compensations.release(hold, entombMs)
    return 'unknown'
  }
}

/** What the engine's answer to a final release means to its caller. */
export function judge(
  hold: Hold,
  reply: ReleaseReply,
  { delivery, nowMs }: { readonly delivery: Delivery; readonly nowMs: number },
): ReleaseOutcome {
  tellUnannounced(hold.target.title, 'the release', reply.outcome)
  if (reply.outcome === 'released' || reply.outcome === 'unannounced') return 'released'
  const inTime = delivery.firstSentAtMs < hold.deadlineMs
  // The first of several copies may have been the one that removed our field.
  if (!delivery.once) return inTime ? 'released' : 'unknown'
  // If the reply came after the deadline, the lease may have expired while the release was in flight.
  return nowMs < hold.deadlineMs ? 'stolen' : 'expired'
}
