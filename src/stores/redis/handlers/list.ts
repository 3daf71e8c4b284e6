import { newDelivery, type Delivery } from '../../../engine/engine.ts'
import type {
  Handlers,
  InspectReply,
  ListLocksOperation,
  DescribeLockReply,
} from '../../../engine/operations.ts'
import { fairQueueKey, permitLeasesKey } from '../names.ts'
import * as scripts from '../scripts.ts'
import { lockHandlers } from './lock.ts'
import { mutexHandlers } from './mutex.ts'
import { readWriteHandlers } from './read-write.ts'
import type { ScriptRunner } from './script-runner.ts'

const MAX_ENTRIES = 100
const NO_LOCK_REPLY: DescribeLockReply = { outcome: 'none' }

/**
 * The handler that describes one key for a lock listing: it detects the kind of lock, then reads its holders.
 */
export const listHandlers: Handlers<ListLocksOperation, [ScriptRunner, Delivery], true> = {
  'list.describe': async ({ name }, runner, delivery) => {
    const { outcome: kind } = await runner.send(scripts.listKind, { name }, delivery)
    switch (kind) {
      case 'lock':
        return describeLock(name, runner)
      case 'read':
        return toListReply(
          kind,
          await readWriteHandlers['read.inspect']({ op: 'read.inspect', name }, runner, newDelivery()),
        )
      case 'write':
        return toListReply(
          kind,
          await readWriteHandlers['write.inspect']({ op: 'write.inspect', name }, runner, newDelivery()),
        )
      case 'mutex':
        return toListReply(
          kind,
          await mutexHandlers['mutex.inspect']({ op: 'mutex.inspect', name }, runner, newDelivery()),
        )
      case 'number':
        return describePermits(name, runner)
      default:
        return NO_LOCK_REPLY
    }
  },
}

async function describeLock(name: string, runner: ScriptRunner): Promise<DescribeLockReply> {
  const pendingInspection = lockHandlers['lock.inspect']({ op: 'lock.inspect', name }, runner, newDelivery())
  // Ignore errors: a user who has no fair locks may lack the permission to read their queues.
  const pendingQueue = runner
    .routedTo(name)
    .send(scripts.listQueue, { queue: fairQueueKey(name), limit: MAX_ENTRIES }, newDelivery())
    .catch(() => undefined)
  const reply = toListReply('lock', await pendingInspection)
  const queueReply = await pendingQueue
  const queue = queueReply !== undefined && 'owners' in queueReply ? queueReply.owners : []
  return reply.outcome === 'none' || queue.length === 0 ? reply : { ...reply, type: 'fair', queue }
}

async function describePermits(name: string, runner: ScriptRunner): Promise<DescribeLockReply> {
  const nowMs = runner.now()
  const args = { leases: permitLeasesKey(name), nowMs, limit: MAX_ENTRIES }
  const reply = await runner.routedTo(name).send(scripts.listPermits, args, newDelivery())
  if (reply.outcome !== 'held') return NO_LOCK_REPLY
  const holders = new Map(reply.ids.map((id) => [id, 1]))
  return {
    outcome: 'held',
    type: 'permits',
    ttlMs: Math.ceil(Number(reply.untilMs) - nowMs),
    holders,
    queue: [],
  }
}

function toListReply(type: 'lock' | 'read' | 'write' | 'mutex', state: InspectReply): DescribeLockReply {
  return state.outcome === 'held' ? { ...state, type, queue: [] } : NO_LOCK_REPLY
}
