import { EngineError, abandonedError, asUnknown } from '../../../engine/engine.ts'
import { isGranted } from '../../../engine/grants.ts'
import type { RenewReply, WrongTypeReply } from '../../../engine/operations.ts'
import { messageOf } from '../../../util/errors.ts'
import type { AckRequirement, ReplicatedReply, ScriptCall } from '../clients/adapter.ts'
import { translateError } from '../errors.ts'
import type { ScriptRunner } from '../handlers/script-runner.ts'
import { ScriptSender, type ScriptRequest, type ScriptRouter } from '../script-sender.ts'
import { renewingRecord, rewritingTtl } from './always-writing.ts'
import { isReplicaError, type ReplicaTracker } from './replica-tracker.ts'

/** A reply that fewer replicas have confirmed than were required. */
interface Shortfall extends ReplicatedReply {
  readonly required: number
  /** Names the servers that are to blame. */
  readonly silence?: string | undefined
}

/** What differs between grants, renewals and restrictions. */
interface Kind {
  readonly need: 'grant' | 'renewal' | 'restriction'
  /** Makes the script write even if it has run before. */
  readonly wrap: (call: ScriptCall) => ScriptCall
  /** Collects the shortfalls of an operation that decides afterwards what they mean. Otherwise the script rejects. */
  readonly shortfalls?: Shortfall[]
}

type Write<A, R> = ScriptRequest<A, R> & Kind

interface SentWrite<R> {
  readonly reply: R | WrongTypeReply
  readonly requirement: AckRequirement | undefined
  readonly shortfall?: Shortfall
  /** Set if the script may have been resent to a new primary, which has replicas of its own. */
  readonly mayBeResent?: boolean
}

interface Recount {
  readonly requirement: AckRequirement | undefined
  /** Set if the count needed a second attempt. The new primary may not have the write. */
  readonly mayHaveFailedOver: boolean
}

/** Runs the scripts that replicas must confirm, and lets them succeed only once enough have. */
export class ConfirmedWrites {
  readonly grantRunner: ScriptRunner
  readonly #router: ScriptRouter
  readonly #replicas: ReplicaTracker
  readonly #onDedicatedConnection: () => void

  /** `onDedicatedConnection` is called before each script that does not use the client's connection. */
  constructor(router: ScriptRouter, replicas: ReplicaTracker, onDedicatedConnection: () => void) {
    this.#router = router
    this.#replicas = replicas
    this.#onDedicatedConnection = onDedicatedConnection
    this.grantRunner = this.#createRunner({ need: 'grant', wrap: (call) => call })
  }

  /** Returns the runner for one restriction, whose idempotency record has the key `recordKey`. */
  restrictionRunner(recordKey: string): ScriptRunner {
    return this.#createRunner({ need: 'restriction', wrap: (call) => renewingRecord(call, recordKey) })
  }

  /** Runs one renewal, which may consist of several scripts. Rejects only with `EngineError`. */
  async renew<R extends object>(send: (runner: ScriptRunner) => Promise<R>): Promise<R> {
    const shortfalls: Shortfall[] = []
    const reply = await send(this.#createRunner({ need: 'renewal', wrap: rewritingTtl, shortfalls }))
    const shortfall = shortfalls.at(-1)
    if (shortfall === undefined) return reply
    // A loss needs no confirmation. But WAIT fails on a replica, which may merely not have received the lock yet.
    const losses = shortfall.waitError === undefined ? lossesIn(reply) : undefined
    if (losses === undefined) throw shortfallError(shortfall, 'renewal')
    return losses
  }

  #createRunner(kind: Kind): ScriptRunner {
    return new ScriptSender(this.#router, {
      canUseClientConnection: ({ keys: [key = ''] }) => this.#replicas.needsNoAcks(key),
      run: (request) => this.#run({ ...request, ...kind }),
      checkResent: (request, reply) =>
        this.#confirm({ ...request, ...kind }, { reply, requirement: undefined, mayBeResent: true }),
    })
  }

  /**
   * Sends a script by the last count while the replicas are counted anew. Counting first would cost a round trip, and a turn
   * of the event loop, which a holder that blocks it for seconds cannot spare.
   */
  async #run<A, R>(write: Write<A, R>): Promise<R | WrongTypeReply> {
    const { adapter } = this.#router
    const { call, delivery } = write
    const [key = ''] = call.keys
    // With a number as `acks`, a count only shows whether the client's server was demoted. Only a grant depends on that.
    const fixed = write.need === 'grant' ? undefined : this.#replicas.fixedRequirement
    const last = fixed ?? this.#replicas.requirementFor(key)
    delivery.obstacle = this.#replicas.silenceAt(key)
    const requirement = last === 'unknown' ? await this.#count(write, key) : last
    if (delivery.abandoned) throw abandonedError()
    delivery.obstacle = this.#replicas.silenceAt(key)
    const generation = adapter.connectionGeneration
    const pendingWrite = this.#send(write, requirement)
    const isStale = fixed === undefined && last !== 'unknown' && this.#replicas.isStale(key)
    const recount = isStale ? this.#recount(write, key) : undefined
    const sent = await pendingWrite
    const mayBeResent = fixed === undefined && adapter.connectionGeneration !== generation
    return this.#confirm(write, { ...sent, mayBeResent }, recount)
  }

  async #send<A, R>(write: Write<A, R>, requirement: AckRequirement | undefined): Promise<SentWrite<R>> {
    const { definition, call, delivery, need, wrap } = write
    const { adapter, run, translateError } = this.#router
    if (requirement === undefined) return { reply: await run(definition, call, delivery), requirement }
    this.#onDedicatedConnection()
    const result = await adapter
      .runAndWait(wrap(call), delivery, need === 'grant' ? requirement : { ...requirement, followsAsk: true })
      .catch(translateError)
    if (!('acks' in result)) return { reply: result, requirement }
    const sent = { reply: definition.decode(result.reply), requirement }
    const isConfirmed = result.acks >= requirement.acks || this.#replicas.excuses(result.waitError)
    return isConfirmed ? sent : { ...sent, shortfall: { ...result, required: requirement.acks } }
  }

  /** Returns the reply or reports its shortfall. But if a new count or a failover could change that, the script runs again. */
  async #confirm<A, R>(
    write: Write<A, R>,
    { reply, requirement, shortfall, mayBeResent = false }: SentWrite<R>,
    recount?: Promise<Recount>,
  ): Promise<R | WrongTypeReply> {
    const { call, delivery, need, shortfalls } = write
    if (need === 'grant' && !isGranted(reply)) return reply
    const [key = ''] = call.keys
    const silence = shortfall && (delivery.obstacle = await this.#replicas.explain(key, shortfall.acks))
    let counted = await (shortfall === undefined ? recount : recount?.catch(() => undefined))
    if (mayBeResent && shortfall === undefined && counted?.mayHaveFailedOver !== true)
      counted = await this.#recount(write, key)
    const current = counted === undefined ? this.#replicas.requirementFor(key) : counted.requirement
    const rise = current === 'unknown' ? 0 : (current?.acks ?? 0) - (requirement?.acks ?? 0)
    const isOutdated = shortfall === undefined ? rise > 0 : rise < 0
    if (!delivery.abandoned && (isOutdated || counted?.mayHaveFailedOver === true))
      return this.#run(write).catch((error: unknown) => {
        // The first run has written, so the caller must undo it.
        throw asUnknown(error)
      })
    if (shortfall === undefined) {
      this.#replicas.recordConfirmation(key)
      return reply
    }
    this.#replicas.invalidate(key)
    if (shortfalls === undefined) throw shortfallError({ ...shortfall, silence }, need)
    shortfalls.push({ ...shortfall, silence })
    return reply
  }

  /** Counts again if a concurrent call discards the count before this one has read it. */
  async #count({ need }: Kind, key: string): Promise<AckRequirement | undefined> {
    for (;;) {
      try {
        await this.#replicas.refresh(key)
      } catch (error) {
        // The dedicated connection finds the new primary, which has at least the client's server as a replica.
        if (need !== 'grant' && isReplicaError(error)) return this.#replicas.toRequirement(1)
        translateError(error)
      }
      const requirement = this.#replicas.requirementFor(key)
      if (requirement !== 'unknown') return requirement
    }
  }

  /** Counts the replicas once a script has been sent. */
  #recount(kind: Kind, key: string): Promise<Recount> {
    const recount = this.#count(kind, key)
      .then(
        (requirement) => ({ requirement, mayHaveFailedOver: false }),
        async () => ({ requirement: await this.#count(kind, key), mayHaveFailedOver: true }),
      )
      .catch((cause: unknown) => {
        throw new EngineError(messageOf(cause), { kind: 'unavailable', outcome: 'unknown', cause })
      })
    // If the script fails, this promise is never awaited.
    recount.catch(() => undefined)
    return recount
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

function shortfallError({ acks, required, waitError, silence }: Shortfall, need: Kind['need']): EngineError {
  const reason = waitError?.message ?? silence
  const count = `${String(acks)} of ${String(required)} replicas`
  const shortfall = { acks, required, silence, isRenewal: need === 'renewal' }
  return new EngineError(
    `${count} confirmed the ${need === 'renewal' ? need : 'write'} in time${reason === undefined ? '' : ` (${reason})`}`,
    {
      kind: waitError?.kind === 'refused' ? 'refused' : 'unavailable',
      outcome: 'unknown',
      cause: waitError,
      // A `ReplicationError` says that nothing has changed, but a restriction may stay in force.
      shortfall: need === 'restriction' ? undefined : shortfall,
    },
  )
}
