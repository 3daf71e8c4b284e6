import { isError } from '../../util/errors.js'
import { EngineError, givenUp, type Delivery } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import type { ClientPort, Demand, ScriptCall, WaitedReply } from './clients/adapter.js'
import { translateError } from './errors.js'
import type { ReplicaTracker } from './replication.js'
import type { ScriptDefinition } from './script.js'

/** What grants are sent with. */
interface ReplicatedGrantsDependencies {
  readonly adapter: ClientPort
  readonly replication: ReplicaTracker
  /** Turns a port's error into the reply or the error that the runtime knows. */
  readonly translateError: (error: unknown) => ForeignReply
  /** Called before each grant that uses Holdfast's own connection. */
  readonly onDedicatedConnection: () => void
  /** Runs a script that waits for nobody, in its place among the others of its turn. */
  readonly run: <A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ) => Promise<R | ForeignReply>
}

/** What came of a grant, and how many replicas have it at least. */
interface AcknowledgedReply<R> {
  readonly reply: R | ForeignReply
  readonly acks: number
}

/** Sends what grants something, and waits until enough replicas have it. */
export class ReplicatedGrants {
  readonly #dependencies: ReplicatedGrantsDependencies

  constructor(dependencies: ReplicatedGrantsDependencies) {
    this.#dependencies = dependencies
  }

  /** Whether it is known that there is nobody to wait for. */
  canUseClientConnection({ keys: [key = ''] }: ScriptCall): boolean {
    return this.#dependencies.replication.needsNoAcks(key)
  }

  /** Runs it, and once more by the same owner if there turn out to be replicas that were not waited for. */
  async run<A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | ForeignReply> {
    const { replication } = this.#dependencies
    const [key = ''] = call.keys
    const cached = replication.requirementFor(key)
    let requirement = cached === 'unknown' ? await this.#resolveRequirement(key, delivery) : cached
    for (;;) {
      const running = this.#runAndWait(requirement, { definition, call, delivery })
      // Behind the grant, so that it costs no time of its own.
      const recount = replication.isStale(key) ? this.#recountReplicas(key) : undefined
      const { reply, acks } = await running
      if (recount === undefined || !isGranted(reply)) return reply
      const mayHaveFailedOver = await recount
      const next = replication.requirementFor(key)
      const isEnough = next === undefined || next === 'unknown' || next.acks <= acks
      if (delivery.abandoned || (isEnough && !mayHaveFailedOver)) return reply
      requirement = next === 'unknown' ? await this.#resolveRequirement(key, delivery) : next
    }
  }

  async #runAndWait<A, R>(
    requirement: Demand | undefined,
    request: {
      readonly definition: ScriptDefinition<A, R>
      readonly call: ScriptCall
      readonly delivery: Delivery
    },
  ): Promise<AcknowledgedReply<R>> {
    const { definition, call, delivery } = request
    const {
      adapter: port,
      run,
      translateError: failed,
      onDedicatedConnection: onOwnConnection,
    } = this.#dependencies
    if (requirement === undefined) return { reply: await run(definition, call, delivery), acks: 0 }
    onOwnConnection()
    const waited = await port.runAndWait(call, delivery, requirement).catch(failed)
    if (!('acks' in waited)) return { reply: waited, acks: 0 }
    const reply = definition.decode(waited.reply)
    if (waited.acks < requirement.acks && isGranted(reply)) this.#rejectShortfall(call, requirement, waited)
    // Where WAIT is not to be had, it is not asked for once more.
    return { reply, acks: Math.max(waited.acks, requirement.acks) }
  }

  /** Asks until it is known: what was learnt may be in doubt again before it is used. */
  async #resolveRequirement(key: string, delivery: Delivery): Promise<Demand | undefined> {
    const { replication } = this.#dependencies
    for (;;) {
      await replication.refresh(key).catch(translateError)
      if (delivery.abandoned) throw givenUp()
      const requirement = replication.requirementFor(key)
      if (requirement !== 'unknown') return requirement
    }
  }

  /**
   * Asks beside a grant how many replicas there are. Answers whether that was told over another link: by a server that may have
   * taken over meanwhile, and not know of the grant. Rejects if it cannot be told.
   */
  #recountReplicas(key: string): Promise<boolean> {
    const { replication } = this.#dependencies
    const counted = replication
      .refresh(key)
      .then(() => false)
      .catch(() => replication.refresh(key).then(() => true))
      .catch((error: unknown) => {
        const reason = isError(error) ? error.message : String(error)
        throw new EngineError(reason, { kind: 'unavailable', outcome: 'unknown', cause: error })
      })
    // The grant may have failed itself, and then nobody asks.
    counted.catch(() => undefined)
    return counted
  }

  #rejectShortfall(
    { keys: [key = ''] }: ScriptCall,
    { acks: wanted }: Demand,
    { acks, trouble }: WaitedReply,
  ): void {
    const { replication } = this.#dependencies
    const refused = trouble?.kind === 'refused'
    if (refused && !replication.config.explicit) return
    replication.invalidate(key)
    const reason = trouble === undefined ? '' : ` (${trouble.message})`
    throw new EngineError(`${String(acks)} of ${String(wanted)} replicas confirmed it in time${reason}`, {
      kind: refused ? 'refused' : 'unavailable',
      outcome: 'unknown',
      cause: trouble,
      shortfall: { acks, wanted },
    })
  }
}

function isGranted(reply: unknown): boolean {
  return typeof reply === 'object' && reply !== null && 'outcome' in reply && reply.outcome === 'granted'
}
