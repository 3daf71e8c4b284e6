import { abandonedError, EngineError } from '../../../engine/engine.js'
import type { RenewReply, WrongTypeReply } from '../../../engine/operations.js'
import type { AckRequirement, ReplicatedReply, Script } from '../clients/adapter.js'
import type { ScriptRunner } from '../handlers/script-runner.js'
import type { GrantRequest } from './replicated-grants.js'
import type { ReplicaTracker } from './replica-tracker.js'
import { LuaScript } from '../script.js'
import { ScriptSender, type ScriptRouter } from '../script-sender.js'

/** A reply that fewer replicas have confirmed than were required. */
interface Shortfall extends ReplicatedReply {
  readonly required: number
}

/** Runs the operations that prolong a lease, and lets them succeed only once enough replicas have confirmed them. */
export class ReplicatedRenewals {
  readonly #router: ScriptRouter
  readonly #replication: ReplicaTracker

  constructor(router: ScriptRouter, replication: ReplicaTracker) {
    this.#router = router
    this.#replication = replication
  }

  /** Runs one operation, which may consist of several scripts. Rejects only with `EngineError`. */
  async run<R extends object>(send: (runner: ScriptRunner) => Promise<R>): Promise<R> {
    const shortfalls: Shortfall[] = []
    const runner = new ScriptSender(this.#router, {
      canUseClientConnection: ({ keys: [key = ''] }) => this.#replication.needsNoAcks(key),
      run: (definition, call, delivery) => this.#runScript({ definition, call, delivery }, shortfalls),
    })
    const reply = await send(runner)
    const shortfall = shortfalls.at(-1)
    if (shortfall === undefined) return reply
    // A loss needs no confirmation. But WAIT fails on a replica, which may merely not have received the lock yet.
    const losses = shortfall.waitError === undefined ? lossesIn(reply) : undefined
    if (losses === undefined) throw shortfallError(shortfall)
    return losses
  }

  /**
   * Sends the script by the last count while the replicas are counted anew, and again if the count has changed. Counting
   * first would cost a turn of the event loop, which a holder that blocks it for seconds cannot spare.
   */
  async #runScript<A, R>(request: GrantRequest<A, R>, shortfalls: Shortfall[]): Promise<R | WrongTypeReply> {
    const replication = this.#replication
    const [key = ''] = request.call.keys
    const last = replication.requirementFor(key)
    const early = last === 'unknown' ? undefined : this.#send(request, last)
    const [requirement] = await Promise.all([
      replication.renewalRequirementFor(key),
      early?.catch(() => undefined),
    ])
    const isUnchanged = last !== 'unknown' && last?.acks === requirement?.acks
    const { reply, shortfall } = await (isUnchanged && early ? early : this.#send(request, requirement))
    if (shortfall !== undefined) {
      replication.invalidate(key)
      shortfalls.push(shortfall)
    }
    return reply
  }

  async #send<A, R>(
    { definition, call, delivery }: GrantRequest<A, R>,
    requirement: AckRequirement | undefined,
  ): Promise<{ readonly reply: R | WrongTypeReply; readonly shortfall?: Shortfall }> {
    const { adapter, translateError, run } = this.#router
    if (delivery.abandoned) throw abandonedError()
    if (requirement === undefined) return { reply: await run(definition, call, delivery) }
    return adapter
      .runAndWait({ ...call, script: alwaysWriting(call.script), isUrgent: true }, delivery, {
        ...requirement,
        followsAsk: true,
      })
      .then(
        (result) => {
          const reply = definition.decode(result.reply)
          const isConfirmed = result.acks >= requirement.acks || this.#replication.excuses(result.waitError)
          return isConfirmed ? { reply } : { reply, shortfall: { ...result, required: requirement.acks } }
        },
        (error: unknown) => ({ reply: translateError(error) }),
      )
  }
}

/** Returns the reply without its successes, or undefined if it has nothing else. */
function lossesIn<R extends object>(reply: R): R | undefined {
  if (!isRenewReply(reply))
    return 'outcome' in reply && (reply.outcome === 'granted' || reply.outcome === 'updated')
      ? undefined
      : reply
  if (reply.results.every((result) => result === 'renewed')) return undefined
  return { ...reply, results: reply.results.map((result) => (result === 'renewed' ? 'deferred' : result)) }
}

function isRenewReply(reply: object): reply is RenewReply {
  return 'results' in reply
}

function shortfallError({ acks, waitError, required }: Shortfall): EngineError {
  const reason = waitError === undefined ? '' : ` (${waitError.message})`
  return new EngineError(
    `${String(acks)} of ${String(required)} replicas confirmed the renewal in time${reason}`,
    {
      kind: waitError?.kind === 'refused' ? 'refused' : 'unavailable',
      outcome: 'unknown',
      cause: waitError,
      shortfall: { acks, required, isRenewal: true },
    },
  )
}

const writingScripts = new Map<Script, Script>()

/**
 * Returns a script that writes whenever it succeeds. Since Redis 7.2, WAIT covers only the writes of its own
 * connection. A script that finds the TTL long enough writes nothing, although no replica may have that TTL.
 *
 * Replicas receive writes in order, so any write will do. This one gives a key the TTL that it has. The keys of permits
 * have none, and get one only within the script. The first PERSIST shows that the ACL allows the second.
 */
function alwaysWriting(script: Script): Script {
  let writingScript = writingScripts.get(script)
  if (writingScript === undefined) {
    const source = `local function run() ${script.source} end
local reply, succeeded, keyWithoutTtl = run()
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
end
return reply`
    writingScripts.set(script, (writingScript = new LuaScript(script.name, source)))
  }
  return writingScript
}
