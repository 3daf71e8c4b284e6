import type { Delivery } from '../../../engine/engine.ts'
import type { Handlers, WaitlistedAcquire, WaitlistUpdate } from '../../../engine/operations.ts'
import type { RawReply, Script } from '../clients/adapter.ts'
import { channelOf, waitlistKey } from '../names.ts'
import { LuaScript, type ScriptDefinition } from '../script.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** The handler that updates a waitlist on its own. */
export const waitlistHandlers: Handlers<WaitlistUpdate, [ScriptRunner, Delivery], true> = {
  'waitlist.update': async (update, runner, delivery) => {
    const reply = await runner.routedTo(update.name).send(scriptOf(update), argsOf(update, runner), delivery)
    return reply.outcome === 'wrongType' ? { outcome: 'updated', ahead: 0 } : reply
  },
}

/** Extends an acquire script, whose last key is the waitlist, with the update that follows if the attempt `joins`. */
export function withWaitlist<A, R>(
  acquire: ScriptDefinition<A, R>,
  { name, waiter, joins, waitedMs = 0 }: WaitlistedAcquire,
  runner: Pick<ScriptRunner, 'publish'>,
): ScriptDefinition<A, R> {
  if (joins === undefined || waiter === undefined) return acquire
  const update = { op: 'waitlist.update', ...joins, name, waiter, event: 'busy', waitedMs } as const
  const { script, encode } = scriptOf(update)
  // The event is the first argument, and the script puts the attempt's outcome in its place.
  const updateArgs = encode(argsOf(update, runner)).args.slice(1)
  return {
    script: combine(acquire.script, script, updateArgs.length),
    encode: (values) => {
      const { keys, args } = acquire.encode(values)
      return { keys, args: [...args, ...updateArgs] }
    },
    decode: (reply) => {
      const [attemptReply = null, ahead] = reply as readonly RawReply[]
      return { ...acquire.decode(attemptReply), ahead }
    },
  }
}

const joiningScripts = new Map<Script, Script>()

/** Returns a script that runs both. A failure of the update must not hide a grant, so it only omits the rank. */
function combine(acquire: Script, update: Script, updateArgCount: number): Script {
  return joiningScripts.getOrInsertComputed(acquire, () => {
    const source = `local function acquire() ${acquire.source} end
local function update(KEYS, ARGV) ${update.source} end
local reply = acquire()
local event = ({[1] = 'granted', [0] = 'busy', [2] = 'busy', [-5] = 'reserved'})[tonumber(reply) or reply[1]]
if not event then return {reply} end
local isUpdated, place = pcall(update, {KEYS[#KEYS]}, {event, unpack(ARGV, #ARGV - ${String(updateArgCount - 1)})})
return {reply, isUpdated and event ~= 'granted' and place[2] or nil}`
    return new LuaScript(`${acquire.name} + ${update.name}`, source)
  })
}

function scriptOf({ family }: WaitlistUpdate): typeof scripts.lockWaitlist {
  return family === 'mutex' ? scripts.mutexWaitlist : scripts.lockWaitlist
}

function argsOf(
  update: WaitlistUpdate,
  { publish }: Pick<ScriptRunner, 'publish'>,
): scripts.LockWaitlistArgs {
  const { family, name } = update
  return { ...update, waitlist: waitlistKey(family, name), channel: channelOf({ family, name }), publish }
}
