import type { Delivery } from '../../../engine/engine.js'
import type { LockTransfer, TransferReply } from '../../../engine/operations.js'
import { fencingTokenKey, lockChannel, lockTombstoneKey } from '../names.js'
import * as scripts from '../scripts.js'
import type { ScriptRunner } from './script-runner.js'
import { tombstoneArgsFor } from './slot-migration.js'

/** Moves a held lock to an owner of another process. */
export async function transferLock(
  { name, owner, nextOwner, leaseMs, tombstoneMs, issuesToken }: LockTransfer,
  runner: ScriptRunner,
  delivery: Delivery,
): Promise<TransferReply> {
  // Without a token, pass the lock's own key instead: the user may lack the right to the counter's key.
  const token = issuesToken ? fencingTokenKey(name) : name
  const keys = { lock: name, nextTombstone: lockTombstoneKey(name, nextOwner), token }
  const args = {
    ...keys,
    ...tombstoneArgsFor(name, owner, tombstoneMs),
    owner,
    nextOwner,
    leaseMs,
    issuesToken: Number(issuesToken),
    channel: lockChannel(name),
    publish: runner.publish,
  }
  const reply = await runner.send(scripts.lockTransfer, args, delivery)
  if (reply.outcome === 'badToken') return { outcome: 'badToken', key: token }
  return reply.outcome === 'granted' ? { outcome: 'granted', token: Number(reply.token) } : reply
}
