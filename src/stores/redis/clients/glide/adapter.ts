import { systemClock, type Timer } from '../../../../util/clock.js'
import { AskedSlots } from '../shared/slot-map.js'
import { toPortError } from '../errors.js'
import { BYTES, copyOf, isGlideCluster, type GlideClient, type GlideRoute } from './client.js'
import { isLinkTrouble } from './errors.js'
import { GlideWaitLink } from './wait-connection.js'
import {
  addressesOf,
  GlideLink,
  parseAddress,
  usable,
  wayToPrimary,
  type Found,
} from './dedicated-connection.js'
import { GlideSubscriberLink } from './subscriber.js'
import { WaitConnections } from '../shared/wait-pool.js'
import { LastTrouble } from '../shared/last-error.js'
import { PortError } from '../adapter.js'
import type {
  ClientPort,
  ClientSetting,
  Demand,
  Delivery,
  Primaries,
  RawReply,
  Readiness,
  Run,
  ScriptCall,
} from '../adapter.js'
import type { ServerLink, SubscriberEvents, SubscriberPort, WaitedReply } from '../adapter.js'
import { probesOf, type Probes } from '../shared/probes.js'
import { Reconnects } from '../shared/reconnect-limiter.js'
import { ReadyWatch } from '../shared/ready-watcher.js'
import { normalise, normaliseRecords } from '../replies.js'
import { runCommand, runScript, type CommandLink } from '../shared/run-script.js'
import { ShardedSubscriber } from '../shared/sharded-subscriber.js'
import { redisSubscriber, unlessHangingUp } from '../shared/subscriber.js'
import type { OpenLink } from '../../../../engine/subscriptions/subscriber.js'

const PROBE_AGAIN_MS = 100
/** How long a question may take until a connection of our own asks why. */
const PATIENCE_MS = 300
/** The library reconnects silently, so facts about its server expire after this time. */
const GENERATION_MS = 5_000
const ANY_NODE = { decoder: BYTES } as const
/** A script reaches the primary, whereas a replica may answer a PING. */
const PROBE = ['EVAL', 'return 1', '0']

/**
 * The port over a client of valkey-glide 2. The library tells nothing of its connections, so that those of our own, for
 * messages and for WAIT, are plain ones with its settings.
 */
export class GlidePort implements ClientPort, CommandLink {
  readonly client = 'valkey-glide'
  readonly cluster: boolean
  readonly keyPrefix = ''
  readonly now: () => number
  /** The library never sends again what may have been executed. */
  readonly epoch = 0
  /** Replaced only if `Holdfast.connect()` created it. */
  #user: GlideClient
  readonly #reconnects: Reconnects
  readonly #probes: Probes
  #closed = false
  readonly #slots: AskedSlots | undefined
  readonly #watch: ReadyWatch
  /** Opened with the first script that has to be waited for. */
  #waitConnections: WaitConnections | undefined
  /** The commands that are under way: of each key the last one. */
  readonly #lastFor = new Map<string, Promise<unknown>>()
  readonly #trouble = new LastTrouble()
  /** A command has failed because of the link, and none has been answered since. */
  #inDoubt = false
  #generation = 0
  #generationEndMs = -Infinity

  constructor(client: GlideClient, now: () => number) {
    this.#user = client
    this.now = now
    this.cluster = isGlideCluster(client)
    const host = client.config?.addresses[0]?.host ?? ''
    this.#slots = this.cluster
      ? new AskedSlots({ ask: () => this.#send(['CLUSTER', 'SLOTS']), host })
      : undefined
    this.#reconnects = new Reconnects(now)
    this.#probes = probesOf(client, { minimalHandshake: false, openLink: () => this.#openWaitLink('') })
    this.#watch = new ReadyWatch(
      () => this.readiness !== 'waiting',
      (changed) => this.#probe(changed),
    )
  }

  /** In a cluster one primary that is away says nothing of the others. */
  get readiness(): Readiness {
    if (this.#user.isClosed === true) return 'closed'
    return this.#inDoubt && !this.cluster ? 'waiting' : 'ready'
  }

  get database(): number {
    return this.#user.config?.databaseId ?? 0
  }

  get generation(): number {
    const nowMs = this.now()
    if (nowMs >= this.#generationEndMs) {
      this.#generation += 1
      this.#generationEndMs = nowMs + GENERATION_MS
    }
    return this.#generation
  }

  get obstacle(): Error | undefined {
    return this.#trouble.error
  }

  get entry(): string {
    return addressesOf(this.#user.config ?? { addresses: [] })
      .map(([host, port]) => `${host}:${String(port)}`)
      .join(', ')
  }

  onceReady(listener: () => void): () => void {
    return this.#watch.add(listener)
  }

  /** The library does not tell. */
  onLinkChange(): () => void {
    return () => undefined
  }

  onLoginRefused(listener: (error: Error) => void): () => void {
    return this.#trouble.onLoginRefused(listener, this.readiness === 'waiting')
  }

  run<R>(call: ScriptCall, run: Run<R>): Promise<R> {
    return runScript(this, call, run)
  }

  /** The library keeps no order, not even in one turn: what comes for a key waits for what went before it. */
  command(words: readonly string[], key: string, delivery: Delivery): Promise<RawReply> {
    const send = (): Promise<RawReply> => runCommand(this, { words, key }, delivery)
    const sending = this.#lastFor.get(key)?.then(send, send) ?? send()
    this.#lastFor.set(key, sending)
    const over = (): void => {
      if (this.#lastFor.get(key) === sending) this.#lastFor.delete(key)
    }
    sending.then(over, over)
    return sending
  }

  runAndWait(call: ScriptCall, delivery: Delivery, demand: Demand): Promise<WaitedReply> {
    this.#waitConnections ??= new WaitConnections({
      ...this.#primaries(),
      open: (address) => this.#openWaitLink(address),
    })
    return this.#waitConnections.run(call, delivery, demand)
  }

  primaryOf(key: string): string {
    return this.#slots?.addressOf(key) ?? ''
  }

  async ask(command: readonly string[], key?: string): Promise<RawReply> {
    const route = toKey(key ?? String(Math.random()))
    try {
      return await this.#ask(command, route)
    } catch (error) {
      // The library learns of a new primary from MOVED, which only a command with a key is answered.
      if (key !== undefined && this.cluster && error instanceof PortError && error.kind === 'connection')
        this.#call(route, ['EXISTS', key]).catch(() => undefined)
      throw error
    }
  }

  primaries(): readonly string[] {
    const addresses = this.#slots?.addresses ?? this.#addressIfOnlyOne()
    return addresses.length === 0 ? [''] : addresses
  }

  askAt(address: string, command: readonly string[]): Promise<RawReply> {
    return address === '' ? this.ask(command) : this.#ask(command, toAddress(address))
  }

  linkTo(address: string): ServerLink {
    return this.#openWaitLink(address)
  }

  /** No setting does harm: the client bounds every command, queues none for later, and always reconnects. */
  settings(): readonly ClientSetting[] {
    return []
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#call(toKey(keys[0] ?? ''), ['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#call(toKey(keys[0] ?? ''), ['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  direct(words: readonly string[], key: string): Promise<unknown> {
    return this.#call(toKey(key), words)
  }

  decode(reply: unknown): RawReply {
    this.#inDoubt = false
    return normaliseRecords(reply)
  }

  adopt(): void {
    this.#reconnects.adopt()
  }

  /** The library cannot reconnect on request, so our own client is replaced. The application's is left alone. */
  onReadonly(): void {
    if (this.cluster || !this.#reconnects.owned || !this.#reconnects.tryBegin()) return
    copyOf(this.#user).then(
      (client) => {
        if (this.#closed) client.close()
        else this.#replace(client)
      },
      (error: unknown) => {
        this.#trouble.note(error)
      },
    )
  }

  subscriber(events: SubscriberEvents, sharded: boolean): SubscriberPort {
    if (!sharded) return this.#openSubscriber(events)
    const open = (address: string, heard: SubscriberEvents): SubscriberPort =>
      this.#openSubscriber(heard, address)
    return new ShardedSubscriber({ ...this.#primaries(), open }, events)
  }

  /** Subscribers are closed by themselves. */
  close(): Promise<void> {
    this.#closed = true
    this.#waitConnections?.close()
    if (this.#reconnects.owned) this.#user.close()
    return Promise.resolve()
  }

  #replace(client: GlideClient): void {
    const previous = this.#user
    this.#user = client
    this.#generationEndMs = -Infinity
    previous.close()
  }

  #primaries(): Primaries {
    return {
      addressOf: (key) => this.primaryOf(key),
      refresh: () => this.#slots?.refresh(),
      known: async () => this.#slots?.known(),
    }
  }

  #call(route: GlideRoute | undefined, args: readonly string[]): Promise<unknown> {
    const options = this.cluster && route !== undefined ? { decoder: BYTES, route } : ANY_NODE
    return this.#user.customCommand(args, options).catch(this.#failed)
  }

  async #send(args: readonly string[], route?: GlideRoute): Promise<RawReply> {
    return this.decode(await this.#call(route, args))
  }

  #ask(command: readonly string[], route: GlideRoute): Promise<RawReply> {
    const send = (): Promise<RawReply> => this.#answer(command, route)
    return this.cluster ? send() : this.#probes.ask(command, this.epoch, send)
  }

  async #answer(command: readonly string[], route: GlideRoute): Promise<RawReply> {
    const patience = systemClock.setTimer(() => void this.#askWhy(), PATIENCE_MS, false)
    try {
      await this.#slots?.known()
      return await (this.#asksReplicas() ? this.#askOverOwnLink(command) : this.#send(command, route))
    } catch (error) {
      throw toPortError({ error, unbroken: false, cluster: this.cluster })
    } finally {
      patience.cancel()
    }
  }

  /** The library may keep a command for seconds before it says that there is no connection. */
  async #askWhy(): Promise<void> {
    const link = this.#openLink('')
    try {
      await link.ready
    } catch (error) {
      this.#trouble.note(error)
    } finally {
      link.close()
    }
  }

  /** A client for one server then has no way to ask its primary. */
  #asksReplicas(): boolean {
    return !this.cluster && (this.#user.config?.readFrom ?? 'primary') !== 'primary'
  }

  async #askOverOwnLink(command: readonly string[]): Promise<RawReply> {
    const link = this.#openLink('')
    try {
      await link.ready
      return normalise(await link.command(command))
    } finally {
      link.close()
    }
  }

  #addressIfOnlyOne(): readonly string[] {
    const addresses = addressesOf(this.#user.config ?? { addresses: [] })
    return addresses.length === 1 ? addresses.map(([host, port]) => `${host}:${String(port)}`) : []
  }

  readonly #failed = (error: unknown): never => {
    if (isLinkTrouble(error)) {
      this.#inDoubt = true
      this.#generationEndMs = -Infinity
      this.#trouble.note(error)
    }
    throw error
  }

  #openWaitLink(address: string): GlideWaitLink {
    return new GlideWaitLink(this.#openLink(address), this.cluster, this.now)
  }

  #openLink(address: string): GlideLink {
    return new GlideLink(() => this.#find(address), { onDrop: () => undefined })
  }

  #openSubscriber(events: SubscriberEvents, address = ''): SubscriberPort {
    const open: OpenLink = (handlers) => new GlideSubscriberLink(() => this.#find(address), handlers)
    return redisSubscriber(this.cluster ? open : unlessHangingUp(this.#user, open), events)
  }

  /** Where to open a connection: to a node of a cluster or any of its nodes, or to the primary. */
  async #find(address: string): Promise<Found> {
    const config = usable(this.#user.config)
    if (this.#user.isClosed === true) throw new Error('The client is closed')
    if (address !== '') return { config, way: { addresses: [parseAddress(address)], asks: 'nothing' } }
    if (this.#slots === undefined) return { config, way: wayToPrimary(config) }
    await this.#slots.known().catch(() => undefined)
    const addresses = [...shuffled(this.#slots.addresses.map(parseAddress)), ...addressesOf(config)]
    return { config, way: { addresses, asks: 'nothing' } }
  }

  /** Asks until there is an answer: without events nothing else tells when the link is back. */
  #probe(changed: () => void): () => void {
    let timer: Timer | undefined
    let stopped = false
    const look = async (): Promise<void> => {
      try {
        await this.#call(undefined, PROBE)
      } catch (error) {
        if (isLinkTrouble(error)) {
          if (!stopped) timer = systemClock.setTimer(() => void look(), PROBE_AGAIN_MS, false)
          return
        }
      }
      this.#inDoubt = false
      changed()
    }
    if (this.readiness === 'waiting') void look()
    return () => {
      stopped = true
      timer?.cancel()
    }
  }
}

function toKey(key: string): GlideRoute {
  return { type: 'primarySlotKey', key }
}

function toAddress(address: string): GlideRoute {
  const [host, port] = parseAddress(address)
  return { type: 'routeByAddress', host, port }
}

function shuffled<T>(list: readonly T[]): readonly T[] {
  const ranked = list.map((item) => ({ item, rank: Math.random() }))
  return ranked.sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}
