import type { Delivery } from '../../engine.js'
import type {
  BadTokenReply,
  FencedOperation,
  FencedTokenReply,
  ForeignReply,
  Handlers,
  InspectReply,
} from '../../operations.js'
import { fencedToken, lockTombstone } from '../names.js'
import * as scripts from '../scripts.js'
import { inspectLock } from './lock.js'
import { orBusy } from './moving.js'
import type { ScriptRunner } from './script-runner.js'

/** The fenced lock's operations as scripts. */
export const fencedCommands: Handlers<FencedOperation, [ScriptRunner, Delivery], true> = {
  'fenced.acquire': async ({ name, owner, count, leaseMs }, runner, delivery) => {
    // Whoever enters once more needs no tombstone: while the slot moves, none must be named in vain.
    const tombstone = count > 1 ? name : lockTombstone(name, owner)
    const args = { lock: name, tombstone, token: fencedToken(name), owner, count, leaseMs }
    const attempt = runner.send(scripts.fencedAcquire, args, delivery)
    const look = (): Promise<InspectReply> => inspectLock(name, runner)
    const reply = await (count > 1 ? attempt : orBusy(attempt, runner, { owner, look }))
    if (reply.outcome === 'badToken') return badToken(name)
    return reply.outcome === 'granted' ? { outcome: 'granted', token: Number(reply.token) } : reply
  },
  'fenced.pass': async ({ name, owner, nextOwner, leaseMs }, runner, delivery) => {
    const keys = { lock: name, tombstone: lockTombstone(name, nextOwner), token: fencedToken(name) }
    const reply = await runner.send(scripts.fencedPass, { ...keys, owner, nextOwner, leaseMs }, delivery)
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
