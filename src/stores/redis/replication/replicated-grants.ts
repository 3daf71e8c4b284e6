import { isError } from '../../../util/errors.js'
import { EngineError, abandonedError, asUnknown, type Delivery } from '../../../engine/engine.js'
import { isGranted } from '../../../engine/grants.js'
import type { WrongTypeReply } from '../../../engine/operations.js'
import type { ClientAdapter, AckRequirement, ScriptCall, ReplicatedReply } from '../clients/adapter.js'
import { translateError } from '../errors.js'
import type { ReplicaTracker } from './replica-tracker.js'
import type { ScriptDefinition } from '../script.js'

interface ReplicatedGrantsDependencies {
  readonly adapter: ClientAdapter
  readonly replication: ReplicaTracker
  /** Converts an adapter error into a wrong-type reply, or throws an `EngineError`. */
  readonly translateError: (error: unknown) => WrongTypeReply
  /**
   * Called before each acquire script that is sent over Holdfast's dedicated connection instead of the
   * client's.
   */
  readonly onDedicatedConnection: () => void
  /** Runs a script on the client's connection, possibly in a batch, without waiting for replicas. */
  readonly run: <A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ) => Promise<R | WrongTypeReply>
}

/** One call of a script that grants. */
export interface GrantRequest<A, R> {
  readonly definition: ScriptDefinition<A, R>
  readonly call: ScriptCall
  readonly delivery: Delivery
}

/** The reply to an acquire, and the number of replicas that are considered to have acknowledged it. */
interface AcknowledgedReply<R> {
  readonly reply: R | WrongTypeReply
  readonly acks: number
}

/**
 * Runs the scripts that grant locks or permits, and waits until enough replicas have acknowledged the write.
 */
export class ReplicatedGrants {
  readonly #dependencies: ReplicatedGrantsDependencies

  constructor(dependencies: ReplicatedGrantsDependencies) {
    this.#dependencies = dependencies
  }

  /** Whether the call is known to need no replica acknowledgements. */
  canUseClientConnection({ keys: [key = ''] }: ScriptCall): boolean {
    return this.#dependencies.replication.needsNoAcks(key)
  }

  /**
   * Runs an acquire script and waits for replicas to acknowledge its write. An outdated replica count is
   * refreshed in parallel. If the refresh shows that more acknowledgements are required, or that a failover
   * may have happened, the script is run again. That is safe because the script is idempotent.
   */
  async run<A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | WrongTypeReply> {
    const { adapter, replication } = this.#dependencies
    const request = { definition, call, delivery }
    const [key = ''] = call.keys
    const cachedRequirement = replication.requirementFor(key)
    const requirement =
      cachedRequirement === 'unknown' ? await this.#resolveRequirement(key, delivery) : cachedRequirement
    const generation = adapter.connectionGeneration
    const pendingGrant = this.#runAndWait(requirement, request)
    // If the cached number of replicas is out of date, refresh it while the script runs, so that the
    // refresh adds no round trip.
    const recount = replication.isStale(key) ? this.#recountReplicas(key) : undefined
    const result = await pendingGrant
    if (result === 'outdated') return this.#repeat(request)
    const mayBeResent = adapter.connectionGeneration !== generation
    if ((recount === undefined && !mayBeResent) || !isGranted(result.reply)) return result.reply
    const mayHaveFailedOver = (await recount) === true || (mayBeResent && (await this.#recountReplicas(key)))
    return this.#repeatIfNeeded(request, result, mayHaveFailedOver)
  }

  /**
   * Checks a reply that needed no acknowledgements when its script was sent. The script may have been resent to
   * a new primary since, which has replicas of its own.
   */
  async checkResent<A, R>(request: GrantRequest<A, R>, reply: R): Promise<R | WrongTypeReply> {
    if (!isGranted(reply)) return reply
    const mayHaveFailedOver = await this.#recountReplicas(request.call.keys[0] ?? '')
    return this.#repeatIfNeeded(request, { reply, acks: 0 }, mayHaveFailedOver)
  }

  /** Returns a grant if it satisfies the current replica count, and otherwise runs its script again. */
  async #repeatIfNeeded<A, R>(
    request: GrantRequest<A, R>,
    { reply, acks }: AcknowledgedReply<R>,
    mayHaveFailedOver: boolean,
  ): Promise<R | WrongTypeReply> {
    const { call, delivery } = request
    const requirement = this.#dependencies.replication.requirementFor(call.keys[0] ?? '')
    const hasEnoughAcks = requirement === undefined || requirement === 'unknown' || requirement.acks <= acks
    if (delivery.abandoned || (hasEnoughAcks && !mayHaveFailedOver)) return reply
    return this.#repeat(request)
  }

  #repeat<A, R>({ definition, call, delivery }: GrantRequest<A, R>): Promise<R | WrongTypeReply> {
    return this.run(definition, call, delivery).catch((error: unknown) => {
      // The first run has granted, so the caller must undo it.
      throw asUnknown(error)
    })
  }

  /** Resolves to `outdated` if a grant has waited in vain for replicas that are no longer required. */
  async #runAndWait<A, R>(
    requirement: AckRequirement | undefined,
    { definition, call, delivery }: GrantRequest<A, R>,
  ): Promise<AcknowledgedReply<R> | 'outdated'> {
    const { adapter, run, translateError, onDedicatedConnection } = this.#dependencies
    if (requirement === undefined) return { reply: await run(definition, call, delivery), acks: 0 }
    onDedicatedConnection()
    const waitResult = await adapter.runAndWait(call, delivery, requirement).catch(translateError)
    if (!('acks' in waitResult)) return { reply: waitResult, acks: 0 }
    const reply = definition.decode(waitResult.reply)
    if (waitResult.acks < requirement.acks && isGranted(reply)) {
      if (!delivery.abandoned && this.#hasCountFallen(call, requirement)) return 'outdated'
      this.#failForMissingAcks(call, requirement, waitResult)
    }
    // A grant reaches this line with too few acknowledgements only if the server refused WAIT and replication
    // is optional. Report the required number anyway, so that `run` does not repeat the script.
    return { reply, acks: Math.max(waitResult.acks, requirement.acks) }
  }

  /** An idle process sends its next grant by a count of any age, while the replicas are counted anew. */
  #hasCountFallen({ keys: [key = ''] }: ScriptCall, { acks }: AckRequirement): boolean {
    const current = this.#dependencies.replication.requirementFor(key)
    return current !== 'unknown' && (current?.acks ?? 0) < acks
  }

  /**
   * Queries the primary for its number of replicas, and returns how many must acknowledge a grant. The query
   * is repeated if a concurrent call clears the cached number before this call has read it.
   */
  async #resolveRequirement(key: string, delivery: Delivery): Promise<AckRequirement | undefined> {
    const { replication } = this.#dependencies
    for (;;) {
      await replication.refresh(key).catch(translateError)
      if (delivery.abandoned) throw abandonedError()
      const requirement = replication.requirementFor(key)
      if (requirement !== 'unknown') return requirement
    }
  }

  /**
   * Refreshes the number of replicas with INFO once an acquire script has been sent, and retries once if INFO
   * fails. Resolves to true if the retry was needed: the failure may mean a failover, and the new primary may
   * not have the lock. Rejects if the retry fails too.
   */
  #recountReplicas(key: string): Promise<boolean> {
    const { replication } = this.#dependencies
    const recount = replication
      .refresh(key)
      .then(() => false)
      .catch(() => replication.refresh(key).then(() => true))
      .catch((error: unknown) => {
        const reason = isError(error) ? error.message : String(error)
        throw new EngineError(reason, { kind: 'unavailable', outcome: 'unknown', cause: error })
      })
    // If the grant fails, this promise is never awaited. Prevent an unhandled rejection.
    recount.catch(() => undefined)
    return recount
  }

  #failForMissingAcks(
    { keys: [key = ''] }: ScriptCall,
    { acks: required }: AckRequirement,
    { acks, waitError }: ReplicatedReply,
  ): void {
    const { replication } = this.#dependencies
    if (replication.excuses(waitError)) return
    replication.invalidate(key)
    const reason = waitError === undefined ? '' : ` (${waitError.message})`
    throw new EngineError(
      `${String(acks)} of ${String(required)} replicas confirmed the write in time${reason}`,
      {
        kind: waitError?.kind === 'refused' ? 'refused' : 'unavailable',
        outcome: 'unknown',
        cause: waitError,
        shortfall: { acks, required },
      },
    )
  }
}
