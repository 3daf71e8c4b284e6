/**
 * What works while a slot of a cluster is on its way from one node to another. Each of its keys is at one of the two then, and
 * a server refuses every script that names a key which is there beside one that is not, such as a tombstone that nobody has
 * left (`getNodeByQuery` in the servers' cluster.c). A script that names a single key is always served.
 */
import { newDelivery, noteNoEffect, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import type { AcquireReply, InspectReply } from '../../../engine/operations.js'
import { replyCode } from '../clients/errors.js'
import { isTimeout } from '../clients/glide/errors.js'
import { lockTombstone } from '../names.js'
import * as scripts from '../scripts.js'
import type { ScriptRunner } from './script-runner.js'

/** The tombstone that a release leaves. */
export interface Grave {
  readonly tombstone: string
  /** 0: none is left, and the object's own key stands in its place. */
  readonly entombMs: number
}

/** What a release is sent by, and the key of its object. */
export interface Ending {
  readonly own: string
  readonly runner: ScriptRunner
  readonly delivery: Delivery
}

/** The grave of an owner on a hash. */
export function graveOf(name: string, owner: string, entombMs: number): Grave {
  return { tombstone: entombMs === 0 ? name : lockTombstone(name, owner), entombMs }
}

/** Ends an owner: by one script, or, while its keys move, by one for each of them. */
export function ended<R>(grave: Grave, end: (grave: Grave) => Promise<R>, by: Ending): Promise<R> {
  return grave.entombMs === 0
    ? end(grave)
    : end(grave).catch((error: unknown) => endedApart(error, { grave, end, by }))
}

/** Ends an owner after a first script was refused. @throws the error, unless it was refused because its keys move */
export async function endedApart<R>(
  error: unknown,
  {
    grave,
    end,
    by,
  }: { readonly grave: Grave; readonly end: (grave: Grave) => Promise<R>; readonly by: Ending },
): Promise<R> {
  const { own, runner, delivery } = by
  if (!isMoving(error, runner)) throw error
  // First of all: a late acquire must never find the lock free, and no tombstone yet.
  if (grave.entombMs > 0) await runner.send(scripts.lockEntomb, grave, newDelivery())
  if (delivery.abandoned) throw error
  noteNoEffect(delivery)
  return end({ tombstone: own, entombMs: 0 })
}

/**
 * An attempt to take a lock. While its keys move nobody can get it, since the tombstone has to be looked at with it; but who
 * holds it can be told.
 */
export function orBusy<R>(
  attempt: Promise<R>,
  runner: ScriptRunner,
  { owner, look }: { readonly owner: string; readonly look: () => Promise<InspectReply> },
): Promise<R | Extract<AcquireReply, { readonly outcome: 'busy' }>> {
  if (!runner.cluster) return attempt
  return attempt.catch(async (error: unknown) => {
    if (!isMoving(error, runner)) throw error
    // Whatever becomes of the look, the attempt's own error says whether it may have been applied.
    const seen = await look().catch(() => undefined)
    if (seen?.outcome !== 'held' || seen.holders.has(owner)) throw error
    const [holder = ''] = seen.holders.keys()
    return { outcome: 'busy', ttlMs: seen.ttlMs, holder }
  })
}

/** Whether a script was, or may have been, refused because its keys are on the move. */
export function isMoving(error: unknown, { cluster }: ScriptRunner): boolean {
  if (!(error instanceof EngineError)) return false
  const code = replyCode(error)
  // Connections of our own do not follow an ASK. valkey-glide asks again until its time is over, and says no more than that.
  return code === 'TRYAGAIN' || code === 'ASK' || (cluster && isTimeout(error.cause))
}
