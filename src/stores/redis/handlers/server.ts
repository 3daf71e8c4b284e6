import { EngineError, type Delivery } from '../../../engine/engine.js'
import type { Handlers, ServerOperation } from '../../../engine/operations.js'
import * as scripts from '../scripts.js'
import type { ScriptRunner } from './script-runner.js'

/** The operations on the server as scripts. */
export const serverCommands: Handlers<ServerOperation, [ScriptRunner, Delivery], true> = {
  'server.identify': async ({ name }, runner, delivery) => {
    const reply = await runner.send(scripts.serverIdentify, { name }, delivery)
    if (reply.outcome === 'known') return reply
    throw new EngineError('A question about the server was answered with WRONGTYPE', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  },
}
