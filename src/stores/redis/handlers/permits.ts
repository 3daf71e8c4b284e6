import type { Delivery } from '../../../engine/engine.js'
import type {
  ForeignReply,
  Handlers,
  PermitsAcquireReply,
  PermitsCountReply,
  PermitsOperation,
  PermitsRestReply,
  ReleaseReply,
} from '../../../engine/operations.js'
import { lockTombstone, permitLeases, requestKey, reservationKey, semaphoreChannel } from '../names.js'
import * as scripts from '../scripts.js'
import { ended, type Grave } from './slot-migration.js'
import { EXEMPT, ownerOf, renewReply, type ScriptRunner } from './script-runner.js'

/** How long the note of a change is kept, by which a late copy knows that it was applied. */
const MARK_MS = 60_000

/** The operations of the semaphore with leases as scripts. */
export const permitsCommands: Handlers<PermitsOperation, [ScriptRunner, Delivery], true> = {
  'permits.acquire': ({ name, owner, total = -1, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const args = { ...keysOf(name), tombstone: tombstoneOf(name, owner), ...to(name, runner) }
    const reservation = reservationKey('semaphore', name)
    const terms = { reservation, nowMs: runner.now(), leaseMs, total, waitedMs, ids: owner.split(',') }
    return runner.send(scripts.permitsAcquire, { ...args, ...terms }, delivery).then(acquireReply)
  },
  'permits.release': ({ name, owner, entombMs }, runner, delivery) => {
    const args = { ...keysOf(name), ...to(name, runner), ids: owner.split(',') }
    const end = (grave: Grave): Promise<ReleaseReply> =>
      runner.send(scripts.permitsRelease, { ...args, ...grave }, delivery)
    const grave = { tombstone: entombMs === 0 ? name : tombstoneOf(name, owner), entombMs }
    return ended(grave, end, { own: name, runner, delivery })
  },
  'permits.renew': ({ holds, ttlMs }, runner, delivery) => {
    const leases = holds.map(({ name }) => permitLeases(name))
    const args = { leases, nowMs: runner.now(), ttlMs, owners: holds.map(ownerOf) }
    return runner
      .beside(holds[0]?.name ?? '')
      .send(scripts.permitsRenew, args, delivery)
      .then(renewReply)
  },
  'permits.give': ({ name, ids, all }, runner, delivery) => {
    const args = { ...keysOf(name), ...to(name, runner), nowMs: runner.now(), all: all ? 1 : 0, ids }
    return runner.send(scripts.permitsGive, args, delivery)
  },
  'permits.update': ({ name, id, leaseMs, request }, runner, delivery) => {
    const on = { leases: permitLeases(name), request: requestKey(name, request) }
    const args = { ...on, nowMs: runner.now(), leaseMs, markMs: MARK_MS, id }
    return runner.beside(name).send(scripts.permitsUpdate, args, delivery)
  },
  'permits.rest': ({ name, id }, runner, delivery) =>
    runner
      .beside(name)
      .send(scripts.permitsRest, { leases: permitLeases(name), nowMs: runner.now(), id }, delivery)
      .then(restReply),
  'permits.count': ({ name }, runner, delivery) => {
    const args = { ...keysOf(name), ...to(name, runner), nowMs: runner.now() }
    return runner.send(scripts.permitsCount, args, delivery).then(countReply)
  },
  'permits.set': ({ name, permits, request }, runner, delivery) => {
    const args = { ...keysOf(name), request: requestKey(name, request), ...to(name, runner) }
    return runner.send(scripts.permitsSet, { ...args, permits, markMs: MARK_MS }, delivery)
  },
  'permits.try-set': ({ name, permits, request }, runner, delivery) => {
    const args = { ...keysOf(name), request: requestKey(name, request), ...to(name, runner) }
    return runner.send(scripts.permitsTrySet, { ...args, permits, markMs: MARK_MS }, delivery)
  },
  'permits.add': ({ name, permits, total = -1, request }, runner, delivery) => {
    const args = { ...keysOf(name), request: requestKey(name, request), ...to(name, runner) }
    return runner.send(scripts.permitsAdd, { ...args, permits, total, markMs: MARK_MS }, delivery)
  },
}

function keysOf(name: string): { readonly count: string; readonly leases: string } {
  return { count: name, leases: permitLeases(name) }
}

function to(name: string, { publish }: ScriptRunner): { readonly channel: string; readonly publish: string } {
  return { channel: semaphoreChannel(name), publish }
}

/** An owner can be of many ids; the first one stands for them. */
function tombstoneOf(name: string, owner: string): string {
  const [first = ''] = owner.split(',', 1)
  return lockTombstone(name, first)
}

function acquireReply(reply: scripts.PermitsAcquireReply | ForeignReply): PermitsAcquireReply {
  switch (reply.outcome) {
    case 'granted':
      return {
        ...reply,
        left: Number(reply.left),
        total: Number(reply.total),
        ttlMs: endless(reply.ttlMs),
      }
    case 'busy': {
      const { available, total, ttlMs } = reply
      return { ...reply, available: Number(available), total: Number(total), ttlMs: endless(ttlMs) }
    }
    default:
      return reply
  }
}

function countReply(reply: scripts.PermitsCountReply | ForeignReply): PermitsCountReply {
  return reply.outcome === 'counted' ? { ...reply, available: Number(reply.available) } : reply
}

function restReply(reply: scripts.PermitsRestReply | ForeignReply): PermitsRestReply {
  return reply.outcome === 'held' ? { outcome: 'held', ttlMs: endless(reply.ttlMs) } : reply
}

function endless(ttlMs: number): number {
  return ttlMs < 0 ? Infinity : ttlMs
}
