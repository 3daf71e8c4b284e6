import type { Delivery } from '../../../engine/engine.js'
import type { FairOperation, Handlers, InspectReply, ReleaseReply } from '../../../engine/operations.js'
import { fairDeadlines, fairQueue, lockChannel, lockTombstone } from '../names.js'
import * as scripts from '../scripts.js'
import { inspectLock } from './lock.js'
import { endedApart, graveOf, isMoving, orBusy, type Grave } from './slot-migration.js'
import type { ScriptRunner } from './script-runner.js'

/** The fair lock's operations as scripts. Each waiter listens to a channel of its own, whose name begins with the lock's. */
export const fairCommands: Handlers<FairOperation, [ScriptRunner, Delivery], true> = {
  'fair.acquire': ({ name, owner, leaseMs, waitMs, join, placed, lookMs }, runner, delivery) => {
    const terms = { leaseMs, waitMs, join: join ? 1 : 0, placed: placed ? 1 : 0, lookMs, nowMs: runner.now() }
    const args = {
      ...keysOf(name),
      ...told(name, runner),
      tombstone: lockTombstone(name, owner),
      spare: spareOf(name),
      owner,
      ...terms,
    }
    const look = (): Promise<InspectReply> => inspectLock(name, runner)
    return orBusy(runner.send(scripts.fairAcquire, args, delivery), runner, { owner, look })
  },
  'fair.abandon': ({ name, owner, waitMs, entombMs, lookMs }, runner, delivery) => {
    const terms = { waitMs, entombMs, lookMs, nowMs: runner.now() }
    const args = {
      ...keysOf(name),
      ...told(name, runner),
      tombstone: lockTombstone(name, owner),
      spare: spareOf(name),
      owner,
      ...terms,
    }
    return runner.send(scripts.fairAbandon, args, delivery).then((reply) =>
      // The queue itself is somebody's data: then there is no place to leave.
      reply.outcome === 'foreign' ? { outcome: 'none' } : reply,
    )
  },
  'fair.skip': ({ name, owner }, runner, delivery) => {
    // There a server knows of its own listeners only, but for messages that go by slot.
    if (runner.cluster && runner.publish === 'PUBLISH') return Promise.resolve({ outcome: 'kept' })
    const args = { ...keysOf(name), ...told(name, runner), owner, nowMs: runner.now() }
    return runner
      .send(scripts.fairSkip, args, delivery)
      .then((reply) => (reply.outcome === 'foreign' ? { outcome: 'kept' } : reply))
  },
  'fair.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    const grave = graveOf(name, owner, entombMs)
    const args = { ...keysOf(name), ...told(name, runner), ...grave, owner, keepMs, nowMs: runner.now() }
    const whole = runner.send(scripts.fairRelease, args, delivery)
    if (!runner.cluster) return whole
    // Without the queue, which is nowhere if nobody waits: as a plain lock, whose channel waiters hear, too.
    const end = (alone: Grave): Promise<ReleaseReply> =>
      runner.send(
        scripts.lockRelease,
        { ...told(name, runner), lock: name, owner, keepMs, ...alone },
        delivery,
      )
    return whole.catch((error: unknown) =>
      endedApart(error, { grave, end, by: { own: name, runner, delivery } }),
    )
  },
  'fair.force': ({ name, owners }, runner, delivery) => {
    const to = { ...told(name, runner), owners }
    const whole = runner.send(scripts.fairForce, { ...keysOf(name), ...to, nowMs: runner.now() }, delivery)
    if (!runner.cluster) return whole
    return whole.catch((error: unknown) => {
      if (!isMoving(error, runner)) throw error
      return runner.send(scripts.lockForce, { lock: name, ...to }, delivery)
    })
  },
}

/** Where a script keeps what it moves; none leaves anything there, and no owner is called so. */
function spareOf(name: string): string {
  return lockTombstone(name, 'spare')
}

function keysOf(name: string): { readonly lock: string; readonly queue: string; readonly deadlines: string } {
  return { lock: name, queue: fairQueue(name), deadlines: fairDeadlines(name) }
}

function told(
  name: string,
  { publish }: ScriptRunner,
): { readonly channel: string; readonly publish: string } {
  return { channel: lockChannel(name), publish }
}
