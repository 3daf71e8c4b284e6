import type { Clock } from '../../clock.js'
import type { Delivery } from '../engine.js'
import type { ForeignReply } from '../operations.js'
import { Batches } from './batches.js'
import { PortError, type ClientPort, type RawReply, type Run, type ScriptCall } from './clients/port.js'
import { settingIn } from './clients/replies.js'
import type { ConfirmedGrants } from './confirmed-grants.js'
import { failed } from './failed.js'
import type { ScriptRunner } from './handlers/script-runner.js'
import { Natives } from './natives.js'
import { bounded } from './replication.js'
import type { ScriptDefinition } from './script.js'
import { SHARDED_PROBE } from './sharded.js'

/** The server's word, and what proxies say instead. */
const CROSS_SLOT = /CROSSSLOT|same slot/i

/** What is known of the servers that scripts are sent to. */
export class ScriptRoute {
  readonly port: ClientPort
  readonly clock: Clock
  readonly natives: Natives
  readonly batches: Batches
  /** Whether messages go by the slot of their channel. It is undefined until the servers have been asked. */
  sharded: boolean | undefined
  /** The keys of one script must share a slot. */
  bySlot: boolean
  #asking: Promise<void> | undefined

  constructor(port: ClientPort, clock: Clock, sharded: boolean | undefined) {
    this.port = port
    this.clock = clock
    this.natives = new Natives(port)
    this.sharded = sharded
    this.bySlot = port.cluster
    this.batches = new Batches(port, this.#learnSlots)
  }

  /** Runs a script in its place among the others of its turn. */
  readonly run = <A, R>(
    { decode, batch }: ScriptDefinition<A, R>,
    call: ScriptCall,
    delivery: Delivery,
  ): Promise<R | ForeignReply> => {
    const run: Run<R | ForeignReply> = { delivery, decode, failed: this.failed }
    return this.batches.join(call, run, this.bySlot ? undefined : batch) ?? this.port.run(call, run)
  }

  /** Turns a port's error into the reply or the error that the runtime knows. */
  readonly failed = (error: unknown): ForeignReply => {
    this.#learnSlots(error)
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

  /** A single address may stand before a cluster; then the next try goes out slot by slot. */
  readonly #learnSlots = (error: unknown): void => {
    if (CROSS_SLOT.test(String(error))) this.bySlot = true
  }
}

/** Sends the scripts of operations; with `grants`, those that grant something only if enough replicas have it. */
export class ScriptSender implements ScriptRunner {
  readonly cluster: boolean
  readonly natives: Natives
  readonly #route: ScriptRoute
  readonly #grants: ConfirmedGrants | undefined

  constructor(route: ScriptRoute, grants?: ConfirmedGrants) {
    this.cluster = route.port.cluster
    this.natives = route.natives
    this.#route = route
    this.#grants = grants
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
      return failed(error)
    }
  }

  send<A, R>(definition: ScriptDefinition<A, R>, args: A, delivery: Delivery): Promise<R | ForeignReply> {
    const { script, encode, decode, batch } = definition
    const { keys, args: values } = encode(args)
    const call = { script, keys, args: values }
    // Nearly always there is nothing to wait for, and that way has no promise more than any other.
    if (this.#grants?.needsNothing(call) === false) return this.#grants.run(definition, call, delivery)
    // This repeats `ScriptRoute.run`, to save a call on the way to the server.
    const { port, batches, bySlot, failed } = this.#route
    const run: Run<R | ForeignReply> = { delivery, decode, failed }
    return batches.join(call, run, bySlot ? undefined : batch) ?? port.run(call, run)
  }
}
