import type { Clock } from '../../util/clock.js'
import type { Delivery } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import { Batches } from './script-batcher.js'
import { replyCode } from './clients/errors.js'
import { PortError, type ClientPort, type RawReply, type Run, type ScriptCall } from './clients/adapter.js'
import { settingIn } from './clients/replies.js'
import { bounded, failed, isCrossSlot } from './errors.js'
import type { ScriptRunner } from './handlers/script-runner.js'
import { Natives } from './native-commands.js'
import { routedBy, type ScriptDefinition } from './script.js'
import { SHARDED_PROBE, type Topology } from './topology.js'

/** What a {@link ScriptRoute} is made of, besides its port. */
interface RouteOptions {
  readonly clock: Clock
  readonly topology: Topology
  readonly sharded: boolean | undefined
  /** Called for each READONLY error. */
  readonly onReadonly: () => void
}

/** Sends scripts over Holdfast's own connections instead of the client's. */
export interface OwnConnections {
  /** Whether this call can use the client's connection after all. */
  needsNothing(call: ScriptCall): boolean
  run<A, R>(
    definition: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | ForeignReply>
}

/** What is known of the servers that scripts are sent to. */
export class ScriptRoute {
  readonly port: ClientPort
  readonly clock: Clock
  readonly natives: Natives
  readonly batches: Batches
  /** Whether messages go by the slot of their channel. It is undefined until the servers have been asked. */
  sharded: boolean | undefined
  readonly topology: Topology
  readonly #onReadonly: () => void
  #asking: Promise<void> | undefined

  constructor(port: ClientPort, { clock, topology, sharded, onReadonly }: RouteOptions) {
    this.port = port
    this.clock = clock
    this.natives = new Natives(port)
    this.sharded = sharded
    this.topology = topology
    this.#onReadonly = onReadonly
    this.batches = new Batches(port, topology, this.#learnFrom)
  }

  /** Runs a script in its place among the others of its turn. */
  readonly run = <A, R>(
    { decode, batch }: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | ForeignReply> => {
    const run: Run<R | ForeignReply> = { delivery, decode, failed: this.failed }
    return this.batches.join(call, run, batch) ?? this.port.run(call, run)
  }

  /** Turns a port's error into the reply or the error that the runtime knows. */
  readonly failed = (error: unknown): ForeignReply => {
    this.#learnFrom(error)
    return failed(error)
  }

  /** Asks the servers whether they have sharded messages. Concurrent callers share one question. */
  learnSharding(patienceMs: number): Promise<void> {
    return (this.#asking ??= this.#askForShards(patienceMs).finally(() => {
      this.#asking = undefined
    }))
  }

  async #askForShards(patienceMs: number): Promise<void> {
    try {
      await bounded(patienceMs, this.port.ask(SHARDED_PROBE))
      this.sharded = true
    } catch (error) {
      if (!(error instanceof PortError) || error.kind !== 'refused') failed(error)
      this.sharded = false
    }
  }

  readonly #learnFrom = (error: unknown): void => {
    if (isCrossSlot(error)) this.topology.noteSlots()
    else if (replyCode(error) === 'READONLY') this.#onReadonly()
  }
}

/** Sends the scripts of operations, over the client's connection unless `own` is given. */
export class ScriptSender implements ScriptRunner {
  readonly cluster: boolean
  readonly natives: Natives
  readonly topology: Topology
  readonly #route: ScriptRoute
  readonly #own: OwnConnections | undefined

  constructor(route: ScriptRoute, own?: OwnConnections) {
    this.cluster = route.port.cluster
    this.natives = route.natives
    this.#route = route
    this.topology = route.topology
    this.#own = own
  }

  get publish(): string {
    return this.#route.sharded === true ? 'SPUBLISH' : 'PUBLISH'
  }

  now(): number {
    return Math.floor(this.#route.clock.wall())
  }

  async setting(name: string): Promise<string | undefined> {
    try {
      return settingIn(await this.#route.port.ask(['CONFIG', 'GET', name]))
    } catch (error) {
      if (!(error instanceof PortError) || error.kind !== 'refused') failed(error)
      return undefined
    }
  }

  async command(words: readonly string[], key: string, delivery: Delivery): Promise<RawReply | ForeignReply> {
    try {
      return await this.#route.port.command(words, key, delivery)
    } catch (error) {
      return this.#route.failed(error)
    }
  }

  beside(name: string): Pick<ScriptRunner, 'send'> {
    const { topology } = this
    if (topology.bySlot || topology.isSingle()) return this
    return {
      send: async (definition, args, delivery) => {
        if (topology.needsProbe) await topology.probe()
        // A proxy may ignore hash tags, and then hashes a side key to another shard than its name.
        return this.send(topology.mayBeSingle ? definition : routedBy(name, definition), args, delivery)
      },
    }
  }

  send<A, R>(definition: ScriptDefinition<A, R>, args: A, delivery: Delivery): Promise<R | ForeignReply> {
    const { script, encode, decode, batch } = definition
    const { keys, args: values } = encode(args)
    const call = { script, keys, args: values }
    // Nearly always there is nothing to wait for, and that way has no promise more than any other.
    if (this.#own?.needsNothing(call) === false) return this.#own.run(definition, call, delivery)
    // This repeats `ScriptRoute.run`, to save a call on the way to the server.
    const { port, batches, failed } = this.#route
    const run: Run<R | ForeignReply> = { delivery, decode, failed }
    return batches.join(call, run, batch) ?? port.run(call, run)
  }
}
