import { newDelivery, type Delivery } from '../../../engine/engine.js'
import type { Handlers, InspectReply, SurveyOperation, SurveyReply } from '../../../engine/operations.js'
import { fairQueue, permitLeases } from '../names.js'
import * as scripts from '../scripts.js'
import { lockCommands } from './lock.js'
import { mutexCommands } from './mutex.js'
import { readWriteCommands } from './read-write.js'
import type { ScriptRunner } from './script-runner.js'

const MOST = 100
const NONE: SurveyReply = { outcome: 'none' }

/** Looking from outside, as scripts: first what is there, and then, of a lock, who has it. */
export const surveyCommands: Handlers<SurveyOperation, [ScriptRunner, Delivery], true> = {
  'survey.look': async ({ name }, runner, delivery) => {
    const { outcome: kind } = await runner.send(scripts.surveyKind, { name }, delivery)
    switch (kind) {
      case 'lock':
        return lockOf(name, runner)
      case 'read':
        return held(
          kind,
          await readWriteCommands['read.inspect']({ op: 'read.inspect', name }, runner, newDelivery()),
        )
      case 'write':
        return held(
          kind,
          await readWriteCommands['write.inspect']({ op: 'write.inspect', name }, runner, newDelivery()),
        )
      case 'mutex':
        return held(
          kind,
          await mutexCommands['mutex.inspect']({ op: 'mutex.inspect', name }, runner, newDelivery()),
        )
      case 'number':
        return permitsOf(name, runner)
      default:
        return NONE
    }
  },
}

async function lockOf(name: string, runner: ScriptRunner): Promise<SurveyReply> {
  const inspecting = lockCommands['lock.inspect']({ op: 'lock.inspect', name }, runner, newDelivery())
  // Whoever has no fair locks may have no right to their queues.
  const queueing = runner
    .beside(name)
    .send(scripts.surveyQueue, { queue: fairQueue(name), most: MOST }, newDelivery())
    .catch(() => undefined)
  const reply = held('lock', await inspecting)
  const line = await queueing
  const queue = line !== undefined && 'owners' in line ? line.owners : []
  return reply.outcome === 'none' || queue.length === 0 ? reply : { ...reply, type: 'fair', queue }
}

async function permitsOf(name: string, runner: ScriptRunner): Promise<SurveyReply> {
  const nowMs = runner.now()
  const args = { leases: permitLeases(name), nowMs, most: MOST }
  const reply = await runner.beside(name).send(scripts.surveyPermits, args, newDelivery())
  if (reply.outcome !== 'out') return NONE
  const holders = new Map(reply.ids.map((id) => [id, 1]))
  return {
    outcome: 'held',
    type: 'permits',
    ttlMs: Math.ceil(Number(reply.untilMs) - nowMs),
    holders,
    queue: [],
  }
}

function held(type: 'lock' | 'read' | 'write' | 'mutex', seen: InspectReply): SurveyReply {
  return seen.outcome === 'held' ? { ...seen, type, queue: [] } : NONE
}
