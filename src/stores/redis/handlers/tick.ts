import { EngineError, type Delivery } from '../../../engine/engine.ts'
import type { Handlers, TickOperation } from '../../../engine/operations.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** Matches an ACL denial, both of a script's key and of a command inside a script. */
const ACL_DENIAL = /NOPERM|no permissions|can't run this command/i

/** The handlers for the records of a scheduled job. */
export const tickHandlers: Handlers<TickOperation, [ScriptRunner, Delivery], true> = {
  'tick.claim': ({ name, atMs, owner, toleranceMs }, runner, delivery) =>
    runner.send(scripts.tickClaim, { tick: name, atMs, owner, toleranceMs }, delivery).catch(withAclRules),
  'tick.inspect': async ({ name }, runner, delivery) => {
    const reply = await runner.send(scripts.tickInspect, { tick: name }, delivery).catch(withAclRules)
    return reply.outcome === 'known' ? { ...reply, atMs: Number(reply.atMs) } : reply
  },
  'record.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.tickRead, { record: name }, delivery).catch(withAclRules),
  'record.replace': ({ name, expected, text }, runner, delivery) =>
    runner.send(scripts.tickReplace, { record: name, expected, text }, delivery).catch(withAclRules),
  'clock.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.tickClock, { tick: name }, delivery).catch(withAclRules),
}

/** Rethrows an error. An ACL denial gets the rules added, because users of plain locks do not have them. */
function withAclRules(error: unknown): never {
  if (!(error instanceof EngineError) || !ACL_DENIAL.test(error.message)) throw error
  const advice = 'once() needs the ACL rules ~holdfast_tick:* +get +time in addition to the rules for locks'
  throw new EngineError(`${error.message}. ${advice}`, error)
}
