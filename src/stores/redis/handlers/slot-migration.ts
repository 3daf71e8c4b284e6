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
import { lockTombstoneKey } from '../names.js'
import * as scripts from '../scripts.js'
import type { ScriptRunner } from './script-runner.js'

/** The tombstone that a release leaves. */
export interface TombstoneArgs {
  readonly tombstone: string
  /** 0: none is left, and the object's own key stands in its place. */
  readonly entombMs: number
}

/** What a release is sent by, and the key of its object. */
export interface ReleaseContext {
  readonly objectKey: string
  readonly runner: ScriptRunner
  readonly delivery: Delivery
}

/** The grave of an owner on a hash. */
export function tombstoneArgsFor(name: string, owner: string, entombMs: number): TombstoneArgs {
  return { tombstone: entombMs === 0 ? name : lockTombstoneKey(name, owner), entombMs }
}

/** Ends an owner: by one script, or, while its keys move, by one for each of them. */
export function releaseWithFallback<R>(
  tombstoneArgs: TombstoneArgs,
  release: (tombstoneArgs: TombstoneArgs) => Promise<R>,
  context: ReleaseContext,
): Promise<R> {
  return tombstoneArgs.entombMs === 0
    ? release(tombstoneArgs)
    : release(tombstoneArgs).catch((error: unknown) =>
        releaseDuringMigration(error, { tombstoneArgs, release, context }),
      )
}

/** Ends an owner after a first script was refused. @throws the error, unless it was refused because its keys move */
export async function releaseDuringMigration<R>(
  error: unknown,
  {
    tombstoneArgs,
    release,
    context,
  }: {
    readonly tombstoneArgs: TombstoneArgs
    readonly release: (tombstoneArgs: TombstoneArgs) => Promise<R>
    readonly context: ReleaseContext
  },
): Promise<R> {
  const { objectKey, runner, delivery } = context
  if (!isSlotMigrationError(error, runner)) throw error
  // First of all: a late acquire must never find the lock free, and no tombstone yet.
  if (tombstoneArgs.entombMs > 0) await runner.send(scripts.lockEntomb, tombstoneArgs, newDelivery())
  if (delivery.abandoned) throw error
  noteNoEffect(delivery)
  return release({ tombstone: objectKey, entombMs: 0 })
}

/**
 * An attempt to take a lock. While its keys move nobody can get it, since the tombstone has to be looked at with it; but who
 * holds it can be told.
 */
export function withBusyFallback<R>(
  attempt: Promise<R>,
  runner: ScriptRunner,
  { owner, inspect }: { readonly owner: string; readonly inspect: () => Promise<InspectReply> },
): Promise<R | Extract<AcquireReply, { readonly outcome: 'busy' }>> {
  if (!runner.cluster) return attempt
  return attempt.catch(async (error: unknown) => {
    if (!isSlotMigrationError(error, runner)) throw error
    // Whatever becomes of the look, the attempt's own error says whether it may have been applied.
    const state = await inspect().catch(() => undefined)
    if (state?.outcome !== 'held' || state.holders.has(owner)) throw error
    const [holder = ''] = state.holders.keys()
    return { outcome: 'busy', ttlMs: state.ttlMs, holder }
  })
}

/** Whether a script was, or may have been, refused because its keys are on the move. */
export function isSlotMigrationError(error: unknown, { cluster }: ScriptRunner): boolean {
  if (!(error instanceof EngineError)) return false
  const code = replyCode(error)
  // Connections of our own do not follow an ASK. valkey-glide asks again until its time is over, and says no more than that.
  return code === 'TRYAGAIN' || code === 'ASK' || (cluster && isTimeout(error.cause))
}
