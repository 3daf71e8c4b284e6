import { newDelivery, type Delivery } from '../../../engine/engine.js'
import type {
  ForeignReply,
  Handlers,
  InspectReply,
  LockOperation,
  ReleaseReply,
  ReservationSet,
  SpinOperation,
} from '../../../engine/operations.js'
import { channelOf, lockChannel, lockTombstone, reservationKey } from '../names.js'
import * as scripts from '../scripts.js'
import { ended, graveOf, orBusy, type Grave } from './slot-migration.js'
import { EXEMPT, nameOf, ownerOf, renewReply, type ScriptRunner } from './script-runner.js'

/** The re-entrant lock's operations as scripts. */
export const lockCommands: Handlers<LockOperation, [ScriptRunner, Delivery], true> = {
  'lock.acquire': ({ name, owner, count, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    // A re-entry names no side keys, because a moving slot refuses scripts with missing keys.
    if (count > 1)
      return runner.send(
        scripts.lockAcquire,
        { lock: name, tombstone: name, reservation: name, owner, count, leaseMs, waitedMs },
        delivery,
      )
    const tombstone = lockTombstone(name, owner)
    const reservation = reservationKey('lock', name)
    const args = { lock: name, tombstone, reservation, owner, count, leaseMs, waitedMs }
    return orBusy(runner.send(scripts.lockAcquire, args, delivery), runner, {
      owner,
      look: () => inspectLock(name, runner),
    })
  },
  'lock.leave': ({ name, owner, count }, runner, delivery) =>
    runner.send(scripts.lockLeave, { lock: name, owner, count }, delivery),
  'lock.pass': ({ name, owner, nextOwner, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const tombstone = lockTombstone(name, nextOwner)
    const reservation = reservationKey('lock', name)
    const args = { lock: name, tombstone, reservation, owner, nextOwner, leaseMs, waitedMs }
    return runner.send(scripts.lockPass, args, delivery)
  },
  'lock.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    // Written out: to spread objects takes as long as all the rest of a release.
    const end = ({ tombstone, entombMs }: Grave): Promise<ReleaseReply> => {
      const [channel, publish] = [lockChannel(name), runner.publish]
      const args = { lock: name, tombstone, owner, channel, publish, keepMs, entombMs }
      return runner.send(scripts.lockRelease, args, delivery)
    }
    return ended(graveOf(name, owner, entombMs), end, { own: name, runner, delivery })
  },
  'lock.renew': ({ holds, ttlMs }, runner, delivery) => {
    const args = { locks: holds.map(nameOf), ttlMs, owners: holds.map(ownerOf) }
    return runner.send(scripts.lockRenew, args, delivery).then(renewReply)
  },
  'lock.inspect': ({ name }, runner, delivery) => inspectLock(name, runner, delivery),
  'lock.force': ({ name, owners }, runner, delivery) => {
    const args = { lock: name, channel: lockChannel(name), publish: runner.publish, owners }
    return runner.send(scripts.lockForce, args, delivery)
  },
}

/** The spin lock's operations as scripts. */
export const spinCommands: Handlers<SpinOperation, [ScriptRunner, Delivery], true> = {
  'spin.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    const end = (grave: Grave): Promise<ReleaseReply> =>
      runner.send(scripts.spinRelease, { lock: name, owner, keepMs, ...grave }, delivery)
    return ended(graveOf(name, owner, entombMs), end, { own: name, runner, delivery })
  },
  'spin.force': ({ name, owners }, runner, delivery) =>
    runner.send(scripts.spinForce, { lock: name, owners }, delivery),
}

/** The reservation of any object as a script. */
export const reservationCommands: Handlers<ReservationSet, [ScriptRunner, Delivery], true> = {
  'reservation.set': async ({ family, name, ...terms }, runner, delivery) => {
    const script = family === 'mutex' || family === 'semaphore' ? scripts.mutexReserve : scripts.lockReserve
    const on = { reservation: reservationKey(family, name), channel: channelOf({ family, name }) }
    const reply = await runner
      .beside(name)
      .send(script, { ...on, ...terms, publish: runner.publish }, delivery)
    return reply.outcome === 'foreign' ? { outcome: 'theirs' } : reply
  },
}

/** Looks who is in a lock's hash. */
export function inspectLock(
  name: string,
  runner: ScriptRunner,
  delivery: Delivery = newDelivery(),
): Promise<InspectReply> {
  return runner.send(scripts.lockInspect, { lock: name }, delivery).then(inspectReply)
}

function inspectReply(reply: scripts.LockInspectReply | ForeignReply): InspectReply {
  if (reply.outcome !== 'held') return reply
  const holders = new Map<string, number>()
  for (let i = 0; i + 1 < reply.holders.length; i += 2) {
    const owner = reply.holders[i]
    if (owner !== undefined && owner !== 'mode') holders.set(owner, Number(reply.holders[i + 1]))
  }
  return { outcome: 'held', ttlMs: reply.ttlMs, holders }
}
