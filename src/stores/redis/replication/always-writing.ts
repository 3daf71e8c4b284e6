/**
 * Since Redis 7.2, WAIT covers only the writes of its own connection. A script that finds its work done, perhaps by an
 * unconfirmed copy of itself, must therefore write again. Replicas receive writes in order, so any write will do.
 * The scripts of grants write again by themselves, and the others are wrapped.
 */
import { REQUEST_TTL_MS } from '../../../engine/operations/semaphore.ts'
import type { Script, ScriptCall } from '../clients/adapter.ts'
import { LuaScript } from '../script.ts'

/** The keys of permits have no TTL, and get one only within the script. The first PERSIST shows that the ACL allows the second. */
const REWRITE_TTL = `local succeeded, keyWithoutTtl
for _, status in ipairs(type(reply) == 'table' and reply or {reply}) do succeeded = succeeded or status == 1 end
for _, key in ipairs(succeeded and KEYS or {}) do
  local ttlMs = redis.call('pttl', key)
  if ttlMs >= 0 then
    redis.call('pexpire', key, string.format('%.0f', math.max(1, ttlMs)))
    return reply
  end
  keyWithoutTtl = ttlMs == -1 and key or keyWithoutTtl
end
if keyWithoutTtl then
  redis.call('persist', keyWithoutTtl)
  redis.call('pexpire', keyWithoutTtl, '86400000')
  redis.call('persist', keyWithoutTtl)
end`
/** The user of a plain semaphore need not be allowed PTTL. */
const RENEW_RECORD = `redis.call('pexpire', KEYS[#KEYS], '${String(REQUEST_TTL_MS)}')`

const wrappedScripts = new Map<Script, Script>()

function followedBy(script: Script, write: string): Script {
  return wrappedScripts.getOrInsertComputed(script, () => {
    const source = `local function run() ${script.source} end\nlocal reply = run()\n${write}\nreturn reply`
    return new LuaScript(script.name, source)
  })
}

/** Makes a renewal that succeeds give a key the TTL that it has. */
export function rewritingTtl(call: ScriptCall): ScriptCall {
  return { ...call, script: followedBy(call.script, REWRITE_TTL), isUrgent: true }
}

/** Makes a request renew its idempotency record, which has the key `recordKey`. */
export function renewingRecord(call: ScriptCall, recordKey: string): ScriptCall {
  return { ...call, script: followedBy(call.script, RENEW_RECORD), keys: [...call.keys, recordKey] }
}
