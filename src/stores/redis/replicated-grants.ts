import { isError } from '../../util/errors.js'
import { EngineError, givenUp, type Delivery } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import type { ClientPort, Demand, ScriptCall, WaitedReply } from './clients/adapter.js'
import { failed } from './errors.js'
import type { Replication } from './replication.js'
import type { ScriptDefinition } from './script.js'

/** What grants are sent with. */
interface GrantsSetting {
  readonly port: ClientPort
  readonly replication: Replication
  /** Turns a port's error into the reply or the error that the runtime knows. */
  readonly failed: (error: unknown) => ForeignReply
  /** Called before each grant that uses Holdfast's own connection. */
  readonly onOwnConnection: () => void
  /** Runs a script that waits for nobody, in its place among the others of its turn. */
  readonly run: <A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ) => Promise<R | ForeignReply>
}

/** What came of a grant, and how many replicas have it at least. */
interface Answered<R> {
  readonly reply: R | ForeignReply
  readonly acks: number
}

/** Sends what grants something, and waits until enough replicas have it. */
export class ConfirmedGrants {
  readonly #setting: GrantsSetting

  constructor(setting: GrantsSetting) {
    this.#setting = setting
  }

  /** Whether it is known that there is nobody to wait for. */
  needsNothing({ keys: [key = ''] }: ScriptCall): boolean {
    return this.#setting.replication.isAlone(key)
  }

  /** Runs it, and once more by the same owner if there turn out to be replicas that were not waited for. */
  async run<A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | ForeignReply> {
    const { replication } = this.#setting
    const [key = ''] = call.keys
    const known = replication.demand(key)
    let demand = known === 'unknown' ? await this.#learn(key, delivery) : known
    for (;;) {
      const running = this.#runFor(demand, { definition, call, delivery })
      // Behind the grant, so that it costs no time of its own.
      const recount = replication.isStale(key) ? this.#recount(key) : undefined
      const { reply, acks } = await running
      if (recount === undefined || !isGranted(reply)) return reply
      const isElsewhere = await recount
      const next = replication.demand(key)
      const isEnough = next === undefined || next === 'unknown' || next.acks <= acks
      if (delivery.abandoned || (isEnough && !isElsewhere)) return reply
      demand = next === 'unknown' ? await this.#learn(key, delivery) : next
    }
  }

  async #runFor<A, R>(
    demand: Demand | undefined,
    sent: {
      readonly definition: ScriptDefinition<A, R>
      readonly call: ScriptCall
      readonly delivery: Delivery
    },
  ): Promise<Answered<R>> {
    const { definition, call, delivery } = sent
    const { port, run, failed, onOwnConnection } = this.#setting
    if (demand === undefined) return { reply: await run(definition, call, delivery), acks: 0 }
    onOwnConnection()
    const waited = await port.runAndWait(call, delivery, demand).catch(failed)
    if (!('acks' in waited)) return { reply: waited, acks: 0 }
    const reply = definition.decode(waited.reply)
    if (waited.acks < demand.acks && isGranted(reply)) this.#tooFew(call, demand, waited)
    // Where WAIT is not to be had, it is not asked for once more.
    return { reply, acks: Math.max(waited.acks, demand.acks) }
  }

  /** Asks until it is known: what was learnt may be in doubt again before it is used. */
  async #learn(key: string, delivery: Delivery): Promise<Demand | undefined> {
    const { replication } = this.#setting
    for (;;) {
      await replication.learn(key).catch(failed)
      if (delivery.abandoned) throw givenUp()
      const demand = replication.demand(key)
      if (demand !== 'unknown') return demand
    }
  }

  /**
   * Asks beside a grant how many replicas there are. Answers whether that was told over another link: by a server that may have
   * taken over meanwhile, and not know of the grant. Rejects if it cannot be told.
   */
  #recount(key: string): Promise<boolean> {
    const { replication } = this.#setting
    const counted = replication
      .learn(key)
      .then(() => false)
      .catch(() => replication.learn(key).then(() => true))
      .catch((error: unknown) => {
        const why = isError(error) ? error.message : String(error)
        throw new EngineError(why, { kind: 'unavailable', outcome: 'unknown', cause: error })
      })
    // The grant may have failed itself, and then nobody asks.
    counted.catch(() => undefined)
    return counted
  }

  #tooFew({ keys: [key = ''] }: ScriptCall, { acks: wanted }: Demand, { acks, trouble }: WaitedReply): void {
    const { replication } = this.#setting
    const refused = trouble?.kind === 'refused'
    if (refused && !replication.setting.explicit) return
    replication.doubt(key)
    const why = trouble === undefined ? '' : ` (${trouble.message})`
    throw new EngineError(`${String(acks)} of ${String(wanted)} replicas confirmed it in time${why}`, {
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
