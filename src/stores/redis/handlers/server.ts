import { EngineError, type Delivery } from '../../../engine/engine.ts'
import type { Handlers, PresenceOperation, ServerOperation } from '../../../engine/operations.ts'
import { presenceKey } from '../names.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** The handler that identifies the server that has a given key. */
export const serverHandlers: Handlers<ServerOperation, [ScriptRunner, Delivery], true> = {
  'server.identify': async ({ name }, runner, delivery) => {
    const reply = await runner.send(scripts.serverIdentify, { name }, delivery)
    if (reply.outcome === 'known') return reply
    throw new EngineError('The server unexpectedly returned WRONGTYPE for the script that identifies it', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  },
}

/**
 * The handlers for presence records, which describe the processes that use Holdfast. They use plain commands,
 * since no script accesses these keys.
 */
export const presenceHandlers: Handlers<PresenceOperation, [ScriptRunner, Delivery], true> = {
  'presence.write': async ({ client, record, ttlMs }, runner, delivery) => {
    const key = presenceKey(client)
    await runner.command(['SET', key, record, 'PX', String(ttlMs)], key, delivery)
    return { outcome: 'written' }
  },
  'presence.read': async ({ client }, runner, delivery) => {
    const key = presenceKey(client)
    const record = await runner.command(['GET', key], key, delivery)
    return typeof record === 'string' ? { outcome: 'known', record } : { outcome: 'unknown' }
  },
  'presence.delete': async ({ client }, runner, delivery) => {
    const key = presenceKey(client)
    await runner.command(['DEL', key], key, delivery)
    return { outcome: 'deleted' }
  },
}
