import { newDelivery, type Delivery } from '../../../engine/engine.js'
import type {
  AcquireReply,
  ForeignReply,
  Handlers,
  HeldName,
  InspectReply,
  ReadWriteOperation,
  ReleaseReply,
} from '../../../engine/operations.js'
import { lockTombstone, readWriteChannel, reservationKey } from '../names.js'
import * as scripts from '../scripts.js'
import { ended, graveOf, orBusy, type Grave } from './slot-migration.js'
import { EXEMPT, nameOf, ownerOf, renewReply, type ScriptRunner } from './script-runner.js'

/** The read/write lock's operations as scripts. A writer's field leaves and is renewed as that of a lock. */
export const readWriteCommands: Handlers<ReadWriteOperation, [ScriptRunner, Delivery], true> = {
  'read.acquire': ({ name, owner, writer, count, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const args = { lock: name, owner, writer, count, leaseMs, waitedMs }
    if (count > 1)
      return runner.send(scripts.readAcquire, { ...args, tombstone: name, reservation: name }, delivery)
    const reservation = reservationKey('read-write', name)
    const first = { ...args, tombstone: lockTombstone(name, owner), reservation }
    // Beside other readers there is room.
    const look = (): Promise<InspectReply> => inspectWriter(name, runner)
    return orBusy(runner.send(scripts.readAcquire, first, delivery), runner, { owner, look })
  },
  'read.leave': ({ name, owner, count }, runner, delivery) =>
    runner.send(scripts.readLeave, { lock: name, owner, count }, delivery),
  'read.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    const args = { lock: name, owner, ...to(name, runner), keepMs }
    const end = (grave: Grave): Promise<ReleaseReply> =>
      runner.send(scripts.readRelease, { ...args, ...grave }, delivery)
    return ended(graveOf(name, owner, entombMs), end, { own: name, runner, delivery })
  },
  'read.renew': ({ holds, ttlMs }, runner, delivery) => {
    const args = { locks: holds.map(nameOf), ttlMs, owners: holds.map(ownerOf) }
    return runner.send(scripts.readRenew, args, delivery).then(renewReply)
  },
  'read.inspect': ({ name }, runner, delivery) => inspectReaders(name, runner, delivery),
  'read.force': ({ name, owners }, runner, delivery) =>
    runner.send(scripts.readForce, { lock: name, ...to(name, runner), owners }, delivery),
  'write.acquire': ({ name, owner, count, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const args = { lock: name, owner, count, leaseMs, waitedMs }
    if (count > 1)
      return runner
        .send(scripts.writeAcquire, { ...args, tombstone: name, reservation: name }, delivery)
        .then(writeReply)
    const reservation = reservationKey('read-write', name)
    const first = { ...args, tombstone: lockTombstone(name, writerOf(owner)), reservation }
    const look = (): Promise<InspectReply> => inspectBoth(name, runner)
    return orBusy(runner.send(scripts.writeAcquire, first, delivery).then(writeReply), runner, {
      owner,
      look,
    })
  },
  'write.leave': ({ name, owner, count }, runner, delivery) =>
    runner.send(scripts.lockLeave, { lock: name, owner: writerOf(owner), count }, delivery),
  'write.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    const args = { lock: name, owner, ...to(name, runner), keepMs }
    const end = (grave: Grave): Promise<ReleaseReply> =>
      runner.send(scripts.writeRelease, { ...args, ...grave }, delivery)
    return ended(graveOf(name, writerOf(owner), entombMs), end, { own: name, runner, delivery })
  },
  'write.renew': ({ holds, ttlMs }, runner, delivery) => {
    const args = { locks: holds.map(nameOf), ttlMs, owners: holds.map(fieldOfWriter) }
    return runner.send(scripts.lockRenew, args, delivery).then(renewReply)
  },
  'write.inspect': ({ name }, runner, delivery) => inspectWriter(name, runner, delivery),
  'write.force': ({ name, owners }, runner, delivery) =>
    runner.send(scripts.writeForce, { lock: name, ...to(name, runner), owners }, delivery),
}

function writeReply(reply: scripts.WriteAcquireReply | ForeignReply): AcquireReply {
  return reply.outcome === 'reading' ? { ...reply, outcome: 'busy', readers: true } : reply
}

function inspectReaders(name: string, runner: ScriptRunner, delivery = newDelivery()): Promise<InspectReply> {
  return runner.send(scripts.readInspect, { lock: name }, delivery).then(inspectReply)
}

function inspectWriter(name: string, runner: ScriptRunner, delivery = newDelivery()): Promise<InspectReply> {
  return runner.send(scripts.writeInspect, { lock: name }, delivery).then(inspectReply)
}

async function inspectBoth(name: string, runner: ScriptRunner): Promise<InspectReply> {
  const seen = await inspectWriter(name, runner)
  return seen.outcome === 'free' ? inspectReaders(name, runner) : seen
}

function to(name: string, runner: ScriptRunner): { readonly channel: string; readonly publish: string } {
  return { channel: readWriteChannel(name), publish: runner.publish }
}

/** The field of an owner that writes. */
function writerOf(owner: string): string {
  return `${owner}:write`
}

function fieldOfWriter({ owner }: HeldName): string {
  return writerOf(owner)
}

function inspectReply(
  reply: scripts.ReadInspectReply | scripts.WriteInspectReply | ForeignReply,
): InspectReply {
  if (reply.outcome !== 'held') return reply
  const holders = new Map<string, number>()
  for (let i = 0; i + 1 < reply.holders.length; i += 2) {
    const owner = reply.holders[i]
    if (owner !== undefined) holders.set(owner, Number(reply.holders[i + 1]))
  }
  return { outcome: 'held', ttlMs: reply.ttlMs, holders }
}
