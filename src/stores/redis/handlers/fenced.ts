import type { Delivery } from '../../../engine/engine.js'
import type {
  BadTokenReply,
  FencedOperation,
  FencedTokenReply,
  ForeignReply,
  Handlers,
  InspectReply,
} from '../../../engine/operations.js'
import { fencedToken, lockTombstone, reservationKey } from '../names.js'
import * as scripts from '../scripts.js'
import { inspectLock } from './lock.js'
import { orBusy } from './slot-migration.js'
import { EXEMPT, type ScriptRunner } from './script-runner.js'

/** The fenced lock's operations as scripts. */
export const fencedCommands: Handlers<FencedOperation, [ScriptRunner, Delivery], true> = {
  'fenced.acquire': async ({ name, owner, count, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    // A re-entry names no tombstone or reservation, because a moving slot refuses scripts with missing keys.
    const tombstone = count > 1 ? name : lockTombstone(name, owner)
    const reservation = count > 1 ? name : reservationKey('lock', name)
    const token = fencedToken(name)
    const args = { lock: name, tombstone, token, reservation, owner, count, leaseMs, waitedMs }
    const attempt = runner.send(scripts.fencedAcquire, args, delivery)
    const look = (): Promise<InspectReply> => inspectLock(name, runner)
    const reply = await (count > 1 ? attempt : orBusy(attempt, runner, { owner, look }))
    if (reply.outcome === 'badToken') return badToken(name)
    return reply.outcome === 'granted' ? { outcome: 'granted', token: Number(reply.token) } : reply
  },
  'fenced.pass': async ({ name, owner, nextOwner, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const keys = { lock: name, tombstone: lockTombstone(name, nextOwner), token: fencedToken(name) }
    const args = { ...keys, reservation: reservationKey('lock', name), owner, nextOwner, leaseMs, waitedMs }
    const reply = await runner.send(scripts.fencedPass, args, delivery)
    if (reply.outcome === 'badToken') return badToken(name)
    return reply.outcome === 'granted' ? { outcome: 'granted', token: Number(reply.token) } : reply
  },
  'fenced.raise': async ({ name, floor }, runner, delivery) =>
    highest(
      name,
      await runner.beside(name).send(scripts.fencedRaise, { token: fencedToken(name), floor }, delivery),
    ),
  'fenced.token': async ({ name }, runner, delivery) =>
    highest(
      name,
      await runner.beside(name).send(scripts.fencedToken, { token: fencedToken(name) }, delivery),
    ),
}

function highest(name: string, reply: scripts.FencedTokenReply | ForeignReply): FencedTokenReply {
  return reply.outcome === 'known' ? { outcome: 'known', token: Number(reply.token) } : badToken(name)
}

function badToken(name: string): BadTokenReply {
  return { outcome: 'badToken', key: fencedToken(name) }
}
