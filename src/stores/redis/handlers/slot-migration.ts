/**
 * Fallbacks for use while a cluster slot is migrating. Each key of the slot is then on one of two nodes, and
 * a node rejects any script that names both a key that it has and one that it lacks, such as a tombstone that
 * was never written (`getNodeByQuery` in Redis's cluster.c). A script with a single key is always accepted.
 */
import { newDelivery, recordNoEffect, type Delivery } from '../../../engine/delivery.ts'
import { EngineError } from '../../../engine/engine.ts'
import type { AcquireReply, InspectReply } from '../../../engine/operations.ts'
import { replyCode } from '../clients/errors.ts'
import { isTimeout } from '../clients/glide/errors.ts'
import { lockTombstoneKey } from '../names.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** The arguments that tell a release script which tombstone to write. */
export interface TombstoneArgs {
  readonly tombstone: string
  /**
   * The tombstone's TTL in ms. If it is 0, no tombstone is written, and `tombstone` is set to the lock's own
   * key as a placeholder.
   */
  readonly tombstoneMs: number
}

/** The key of the lock or semaphore to release, and the objects that send and track the release script. */
export interface ReleaseContext {
  readonly objectKey: string
  readonly runner: ScriptRunner
  readonly delivery: Delivery
}

/** Returns the tombstone arguments for an owner of a lock that is stored as a hash. */
export function tombstoneArgsFor(name: string, owner: string, tombstoneMs: number): TombstoneArgs {
  return { tombstone: tombstoneMs === 0 ? name : lockTombstoneKey(name, owner), tombstoneMs }
}

/**
 * Releases a lock and writes the owner's tombstone. This takes one script, or two while the lock's slot is
 * migrating.
 */
export function releaseWithFallback<R>(
  tombstoneArgs: TombstoneArgs,
  release: (tombstoneArgs: TombstoneArgs) => Promise<R>,
  context: ReleaseContext,
): Promise<R> {
  return tombstoneArgs.tombstoneMs === 0
    ? release(tombstoneArgs)
    : release(tombstoneArgs).catch((error: unknown) =>
        releaseDuringMigration(error, { tombstoneArgs, release, context }),
      )
}

/**
 * Retries a release that failed because its slot is migrating. The retry uses two single-key scripts: the
 * first writes the tombstone, and the second releases the lock.
 *
 * @throws the original error, unless slot migration caused it
 */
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
  // Write the tombstone first: a delayed acquire must never find the lock free and the tombstone missing.
  if (tombstoneArgs.tombstoneMs > 0) await runner.send(scripts.lockTombstone, tombstoneArgs, newDelivery())
  if (delivery.abandoned) throw error
  recordNoEffect(delivery)
  return release({ tombstone: objectKey, tombstoneMs: 0 })
}

/**
 * Handles an acquire that the server rejected because the lock's slot is migrating. The lock cannot be
 * acquired during migration, but it can be inspected. If another owner holds it, the error is replaced with a
 * `busy` reply.
 */
export function withBusyFallback<R>(
  attempt: Promise<R>,
  runner: ScriptRunner,
  { owner, inspect }: { readonly owner: string; readonly inspect: () => Promise<InspectReply> },
): Promise<R | Extract<AcquireReply, { readonly outcome: 'busy' }>> {
  if (!runner.cluster) return attempt
  return attempt.catch(async (error: unknown) => {
    if (!isSlotMigrationError(error, runner)) throw error
    // If the inspection fails, throw the acquire's error instead of the inspection's. Only the acquire's
    // error shows whether the server may have granted the lock.
    const state = await inspect().catch(() => undefined)
    if (state?.outcome !== 'held' || state.holders.has(owner)) throw error
    const [holder = ''] = state.holders.keys()
    return { outcome: 'busy', ttlMs: state.ttlMs, holder }
  })
}

/** Whether a script was, or may have been, rejected because its slot is migrating. */
export function isSlotMigrationError(error: unknown, { cluster }: ScriptRunner): boolean {
  if (!(error instanceof EngineError)) return false
  const code = replyCode(error)
  // Slot migration normally causes a TRYAGAIN error. Holdfast's dedicated connections can also get an ASK
  // redirection, which a grant does not follow. valkey-glide retries internally and reports only a timeout.
  return code === 'TRYAGAIN' || code === 'ASK' || (cluster && isTimeout(error.cause))
}
