import type { Clock } from '../../util/clock.js'
import { setAbandonListener, type Delivery } from '../../engine/delivery.js'
import {
  EngineError,
  givenUp,
  type DataListener,
  type DataTopic,
  type Engine,
  type Hint,
  type Subscription,
  type Topic,
} from '../../engine/engine.js'
import type { Examination, ExaminationOrder } from '../../engine/facts.js'
import { needsReplicas } from '../../engine/grants.js'
import type { Handlers, Operation, ReplyOf } from '../../engine/operations.js'
import { PortError, type ClientPort } from './clients/adapter.js'
import type { RawReply, SubscriberEvents, SubscriberPort } from './clients/adapter.js'
import { ConfirmedGrants } from './replicated-grants.js'
import { examine } from './doctor/collect-facts.js'
import { bounded } from './errors.js'
import { FirstLogin } from './first-login.js'
import { fairCommands } from './handlers/fair.js'
import { fencedCommands } from './handlers/fenced.js'
import { latchCommands } from './handlers/latch.js'
import { lockCommands, reservationCommands, spinCommands } from './handlers/lock.js'
import { multiCommands } from './handlers/multi.js'
import { mutexCommands } from './handlers/mutex.js'
import { permitsCommands } from './handlers/permits.js'
import { readWriteCommands } from './handlers/read-write.js'
import { semaphoreCommands } from './handlers/semaphore.js'
import { presenceCommands, serverCommands } from './handlers/server.js'
import { splitLook, splitMulti, splitRenewal } from './handlers/split.js'
import { surveyCommands } from './handlers/list.js'
import { watchCommands } from './handlers/watch.js'
import type { ScriptRunner } from './handlers/script-runner.js'
import { channelOf, keyspaceChannel, presenceKey, unsafeInCluster } from './names.js'
import { Replication, type ReplicationSetting } from './replication.js'
import { scan } from './scan.js'
import { ScriptRoute, ScriptSender } from './script-sender.js'
import { SwitchOver } from './switchover.js'
import { Topology, type Batching } from './topology.js'
import { Subscriptions, type Listener } from '../../engine/subscriptions/subscriptions.js'

type Handler<O extends Operation> = (
  operation: O,
  runner: ScriptRunner,
  delivery: Delivery,
) => Promise<ReplyOf<O>>

/** How the engine is set up. */
export interface RedisEngineOptions {
  readonly clock: Clock
  /** Opens the subscriber link; undefined: waiters poll. */
  readonly subscriber: ((events: SubscriberEvents, sharded: boolean) => SubscriberPort) | undefined
  /** Whether messages go by the slot of their channel's name. `'auto'`: in a cluster that can do so. */
  readonly shardedPubSub?: 'auto' | 'on' | 'off' | undefined
  /** Whether different names may share a script. `'auto'`: if their keys are known to reach one server. */
  readonly batching?: Batching | undefined
  /** What grants wait for; undefined: nothing. */
  readonly replication?: ReplicationSetting | undefined
  /** How long a connection of our own may be silent. */
  readonly patienceMs?: number | undefined
}

const PATIENCE_MS = 3_000
const HANDLERS: Handlers<Operation, [ScriptRunner, Delivery], true> = {
  ...lockCommands,
  ...reservationCommands,
  ...readWriteCommands,
  ...mutexCommands,
  ...semaphoreCommands,
  ...permitsCommands,
  ...latchCommands,
  ...splitMulti(multiCommands),
  ...serverCommands,
  ...presenceCommands,
  ...fairCommands,
  ...fencedCommands,
  ...spinCommands,
  ...surveyCommands,
  ...watchCommands,
  'watch.look': splitLook(watchCommands['watch.look']),
  'lock.renew': splitRenewal(lockCommands['lock.renew']),
  'mutex.renew': splitRenewal(mutexCommands['mutex.renew']),
  'permits.renew': splitRenewal(permitsCommands['permits.renew']),
  'read.renew': splitRenewal(readWriteCommands['read.renew']),
  'write.renew': splitRenewal(readWriteCommands['write.renew']),
}
/**
 * The handlers without their types, whose product is too large for the compiler.
 * See {@link HANDLERS}: `lock.acquire` is in {@link lockCommands}, and so on.
 */
const BY_NAME: Readonly<Record<string, unknown>> = HANDLERS
const NOT_LIVE: Subscription = { live: Promise.resolve(false), close: () => undefined }
/** The user asked for polling, which is not a fault. */
const POLLING: Subscription = { ...NOT_LIVE, silent: true }

/** The engine on Redis or Valkey: one Lua script per operation, messages by publish and subscribe. */
export class RedisEngine implements Engine {
  readonly name: string
  readonly keyPrefix: string
  readonly linked = true
  readonly #port: ClientPort
  readonly #login: FirstLogin
  readonly #route: ScriptRoute
  readonly #runner: ScriptRunner
  /** Runs the scripts of grants, which replicas may have to confirm. */
  readonly #confirming: ScriptRunner
  readonly #replication: Replication | undefined
  /** Set once a grant has used Holdfast's own connection, or the server has answered as a replica. */
  #switchOver: SwitchOver | undefined
  readonly #patienceMs: number
  readonly #subscriptions: Subscriptions | undefined
  readonly #options: RedisEngineOptions
  #tellsAudience = true

  constructor(port: ClientPort, options: RedisEngineOptions) {
    this.name = `redis (${port.client})`
    this.keyPrefix = port.keyPrefix
    this.#port = port
    this.#login = new FirstLogin(port)
    this.#options = options
    const { replication, clock, patienceMs = PATIENCE_MS } = options
    this.#patienceMs = patienceMs
    const sharded = port.cluster ? SHARDED[options.shardedPubSub ?? 'auto'] : false
    const topology = new Topology(port, options.batching ?? 'auto', patienceMs)
    const route = new ScriptRoute(port, { clock, topology, sharded, onReadonly: this.#onReadonly })
    this.#route = route
    this.#runner = new ScriptSender(route)
    this.#confirming = this.#runner
    if (replication !== undefined && replication.acks !== 0) {
      const counted = new Replication(port, { setting: replication, clock, patienceMs })
      this.#replication = counted
      const grants = new ConfirmedGrants({
        port,
        replication: counted,
        failed: route.failed,
        onOwnConnection: this.#expectSwitchOver,
        run: route.run,
      })
      this.#confirming = new ScriptSender(route, grants)
    }
    const { subscriber } = options
    if (subscriber !== undefined)
      this.#subscriptions = new Subscriptions((events) => subscriber(events, route.sharded === true), clock)
  }

  execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    if (this.#login.mustWatch(delivery))
      return this.#login.watch(delivery, () => this.execute(operation, delivery))
    if (this.#port.readiness !== 'ready' || this.#route.sharded === undefined)
      return this.#later(operation, delivery)
    // The compiler cannot see that handler and reply belong to this operation; the table pairs them.
    const handler = BY_NAME[operation.op] as Handler<O>
    this.#route.topology.start()
    if (needsReplicas(operation)) return handler(operation, this.#confirming, delivery)
    if (this.#switchOver === undefined) return handler(operation, this.#runner, delivery)
    return this.#switchOver.run(operation, (runner, own) => handler(operation, runner, own), delivery)
  }

  get connected(): boolean {
    return this.#port.readiness === 'ready'
  }

  get closed(): boolean {
    return this.#port.readiness === 'closed'
  }

  onClosed(listener: () => void): () => void {
    return this.#port.onClosed?.(listener) ?? (() => undefined)
  }

  get whereabouts(): { readonly address: string; readonly trouble: Error | undefined } {
    return { address: this.#port.entry, trouble: this.#port.obstacle }
  }

  reopen(): void {
    this.#port.reopen?.()
  }

  onLinkChange(listener: () => void): () => void {
    return this.#port.onLinkChange(listener)
  }

  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription {
    if (this.#subscriptions === undefined) return POLLING
    // Nobody listens before the first attempt, which has asked the servers.
    if (this.#route.sharded === undefined) return NOT_LIVE
    const { family, name, owner } = topic
    const own = channelOf(topic)
    return owner === undefined
      ? this.#subscriptions.add(own, listener)
      : this.#subscriptions.addBoth(own, channelOf({ family, name }), listener)
  }

  async audience(topic: Topic): Promise<number | undefined> {
    // In a cluster each node knows its own listeners only.
    if (this.#port.cluster || !this.#tellsAudience) return undefined
    try {
      return countIn(await bounded(this.#patienceMs, this.#port.ask(['PUBSUB', 'NUMSUB', channelOf(topic)])))
    } catch (error) {
      // Nobody depends on it.
      if (error instanceof PortError && error.kind === 'refused') this.#tellsAudience = false
      return undefined
    }
  }

  listenTo({ kind, name }: DataTopic, listener: DataListener): Subscription {
    // In a cluster each node tells of its own keys only, and to those who listen there.
    if (this.#port.cluster) return NOT_LIVE
    const prefix = keyspaceChannel(this.#port.database)
    const heard: Listener = (hint, message) => {
      if (message !== undefined)
        listener({ key: message.channel.slice(prefix.length), event: message.payload })
      else if (hint === 'resync' || hint === 'down') listener(hint)
    }
    return (
      this.#subscriptions?.add(prefix + name, heard, kind === 'pattern' ? 'pattern' : 'channel') ?? NOT_LIVE
    )
  }

  async *names(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    await this.#route.topology.checkScan()
    yield* scan(this.#port, pattern, this.#patienceMs)
  }

  async *clients(): AsyncGenerator<readonly string[], void, undefined> {
    const prefix = presenceKey('')
    for await (const keys of this.names(`${prefix}*`)) yield keys.map((key) => key.slice(prefix.length))
  }

  batchKey(name: string): string {
    return this.#route.topology.batchKey(name)
  }

  checkName(name: string, family?: Topic['family']): void {
    const why = this.#port.cluster ? unsafeInCluster(name, family) : undefined
    if (why !== undefined) throw new RangeError(`Name '${name}' cannot be used in a cluster: ${why}`)
  }

  checkWatch(what: string | readonly string[]): void {
    if (this.#port.cluster && typeof what === 'string')
      throw new RangeError(`The pattern '${what}' cannot be watched in a cluster: give the keys by name`)
  }

  examine(order: ExaminationOrder): Promise<Examination> {
    const { clock, subscriber, shardedPubSub = 'auto' } = this.#options
    return examine({ port: this.#port, clock, subscriber, shardedPubSub }, order)
  }

  async close(): Promise<void> {
    await this.#subscriptions?.close()
    await this.#port.close()
  }

  readonly #onReadonly = (): void => {
    this.#replication?.doubtRole()
    this.#expectSwitchOver()
  }

  /** A cluster's old primary redirects the client instead. */
  readonly #expectSwitchOver = (): void => {
    if (this.#port.cluster) return
    this.#switchOver ??= new SwitchOver(this.#route, {
      overClient: this.#runner,
      replication: this.#replication,
      limitMs: this.#patienceMs,
    })
  }

  /** Waits until the client takes commands; nothing is left in its offline queue. */
  async #later<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    while (this.#port.readiness === 'waiting' && !delivery.abandoned) {
      await new Promise<void>((resolve) => {
        const withdraw = this.#port.onceReady(resolve)
        setAbandonListener(delivery, () => {
          withdraw()
          resolve()
        })
      })
      setAbandonListener(delivery, undefined)
    }
    if (delivery.abandoned) throw givenUp()
    const { readiness, client } = this.#port
    if (readiness === 'closed')
      throw new EngineError(`The ${client} client is closed, or its connect() was never called`, {
        kind: 'closed',
        outcome: 'not-applied',
      })
    if (readiness === 'subscriber')
      throw new EngineError(SUBSCRIBER_HINT, { kind: 'refused', outcome: 'not-applied' })
    // The first operation in a cluster asks how messages go there, as Redisson does: both sides must do the same.
    if (this.#route.sharded === undefined) {
      await this.#route.learnSharding(this.#patienceMs)
      return this.#later(operation, delivery)
    }
    return this.execute(operation, delivery)
  }
}

/** The number in a channel and how many listen to it. */
function countIn(reply: RawReply): number | undefined {
  const count = Array.isArray(reply) ? Number(reply[1]) : NaN
  return Number.isNaN(count) ? undefined : count
}

const SHARDED = { auto: undefined, on: true, off: false } as const
const SUBSCRIBER_HINT =
  'The client is in subscriber mode and takes no other commands: pass a client of its own (Holdfast opens its subscriber itself)'
