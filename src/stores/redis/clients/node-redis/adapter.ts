import { errorMonitor } from 'node:events'
import { toPortError } from '../errors.js'
import { systemClock, type Timer } from '../../../../util/clock.js'
import { defaultsToResp3, isCluster, isPool, isSentinel, isSingle } from './client.js'
import type { AnyNodeRedis, NodeRedisClient } from './client.js'
import { WaitConnections } from '../shared/wait-pool.js'
import { lastTroubleOf, type LastTrouble } from '../shared/last-error.js'
import { addressOf, entryOf, nodeRedisPrimaries, primariesOf, refreshTopology, sendTo } from './topology.js'
import { nodeRedisLink, nodeRedisWaitLinks } from './wait-connection.js'
import { onLinkChange } from '../shared/client-events.js'
import { linkCount } from '../shared/connection-generation.js'
import { sendOnce } from './send-once.js'
import { nodeRedisSettings } from './settings.js'
import { nodeRedisSubscriber } from './subscriber.js'
import type {
  ClientPort,
  ClientSetting,
  Demand,
  Delivery,
  RawReply,
  Readiness,
  Run,
  ScriptCall,
} from '../adapter.js'
import type { ServerLink, SubscriberEvents, SubscriberPort, WaitedReply } from '../adapter.js'
import { unsentOf } from './unsent-commands.js'
import { ShardedSubscriber } from '../shared/sharded-subscriber.js'
import { probesOf, type Probes } from '../shared/probes.js'
import { Reconnects } from '../shared/reconnect-limiter.js'
import { ReadyWatch } from '../shared/ready-watcher.js'
import { normalise } from '../replies.js'
import { runCommand, runScript, type CommandLink } from '../shared/run-script.js'

/**
 * The events by which plain and Sentinel clients announce a new link. Cluster nodes are left out, since a dead one
 * retries for ever.
 */
const LINKS = ['ready', 'topology-change']
const ENDS = ['end']
/** The error events of cluster nodes, and those of a primary and its Sentinels, which version 5 does not pass on. */
const TROUBLES = ['node-error', 'client-error']
const NO_MAPPING = { typeMapping: undefined } as const
const LOOK_EVERY_MS = 50

/** Sends one command; the first key decides the node. */
type Send = (firstKey: string | undefined, args: readonly string[]) => Promise<unknown>

/** The port over a client, cluster, Sentinel client or pool of node-redis 5 or 6. */
export class NodeRedisPort implements ClientPort, CommandLink {
  readonly client = 'node-redis'
  readonly cluster: boolean
  readonly keyPrefix: string
  readonly now: () => number
  readonly #user: AnyNodeRedis
  /** The one link that it is, if it is one plain client. */
  readonly #single: NodeRedisClient | undefined
  readonly #pooled: boolean
  readonly #send: Send
  readonly #watch: ReadyWatch
  /** Opened with the first script that has to be waited for. */
  #waitConnections: WaitConnections | undefined
  readonly #trouble: LastTrouble
  readonly #reconnects: Reconnects
  readonly #probes: Probes
  /** True between `destroy()` and `connect()`, when the client reports that it is closed. */
  #reconnecting = false

  constructor(client: AnyNodeRedis, now: () => number) {
    this.#user = client
    this.now = now
    this.cluster = isCluster(client)
    // Commands that are sent as they are get no prefix from the client.
    this.keyPrefix = client._keyPrefix ?? client.options?.keyPrefix ?? ''
    this.#single = isSingle(client) ? client : undefined
    this.#pooled = isPool(client)
    this.#trouble = lastTroubleOf(client, TROUBLES)
    // A pool counts as ready as soon as it is open, before any of its clients has logged in.
    if (!this.#pooled && this.readiness === 'ready') this.#trouble.markReady()
    if (this.cluster) client.on('node-error', this.#onNodeError)
    this.#send = senderOf(client)
    this.#reconnects = new Reconnects(now)
    this.#probes = probesOf(client, {
      // Otherwise it sends CLIENT SETINFO. A pool does not expose the options of its clients.
      minimalHandshake: this.#pooled || client.options?.disableClientInfo === true,
      openLink: () => nodeRedisWaitLinks(client, now).open(''),
    })
    this.#watch = new ReadyWatch(
      () => this.readiness !== 'waiting',
      (changed) => this.#listen(changed),
    )
  }

  get readiness(): Readiness {
    const client = this.#user
    if (!client.isOpen) return this.#reconnecting ? 'waiting' : 'closed'
    if (client.isReady === false || (this.cluster && !knowsSlots(client))) return 'waiting'
    return this.#single?.isPubSubActive === true && !speaksResp3(this.#single) ? 'subscriber' : 'ready'
  }

  get database(): number {
    return this.#user.options?.database ?? 0
  }

  /** No client of this library sends twice; with a plain one, a call that waited for a new link counts as doubtful. */
  get epoch(): number {
    const single = this.#single
    return single === undefined ? 0 : linkCount(single, single.socketEpoch, 'reconnecting')
  }

  /** A pool reports a lost connection only by passing on the error of its client. */
  get generation(): number {
    return this.#pooled ? linkCount(this.#user, undefined, errorMonitor) : this.epoch
  }

  get obstacle(): Error | undefined {
    return this.#trouble.error
  }

  get entry(): string {
    return entryOf(this.#user)
  }

  onceReady(listener: () => void): () => void {
    return this.#watch.add(listener)
  }

  onLinkChange(listener: () => void): () => void {
    return onLinkChange(this.#user, LINKS, listener)
  }

  onLoginRefused(listener: (error: Error) => void): () => void {
    return this.#trouble.onLoginRefused(listener, this.readiness === 'waiting')
  }

  onClosed(listener: () => void): () => void {
    return onLinkChange(this.#user, ENDS, listener)
  }

  run<R>(call: ScriptCall, run: Run<R>): Promise<R> {
    return runScript(this, call, run)
  }

  command(words: readonly string[], key: string, delivery: Delivery): Promise<RawReply> {
    return runCommand(this, { words, key }, delivery)
  }

  runAndWait(call: ScriptCall, delivery: Delivery, demand: Demand): Promise<WaitedReply> {
    this.#waitConnections ??= new WaitConnections(nodeRedisWaitLinks(this.#user, this.now))
    return this.#waitConnections.run(call, delivery, demand)
  }

  primaryOf(key: string): string {
    return addressOf(this.#user, key)
  }

  ask(command: readonly string[], key?: string): Promise<RawReply> {
    const address = key === undefined ? '' : addressOf(this.#user, key)
    return address === '' ? this.#ask(command, () => this.#send(key, command)) : this.askAt(address, command)
  }

  primaries(): readonly string[] {
    return primariesOf(this.#user)
  }

  askAt(address: string, command: readonly string[]): Promise<RawReply> {
    const user = this.#user
    const known = isCluster(user) && address !== ''
    return this.#ask(command, () => (known ? sendTo(user, address, command) : this.#send(undefined, command)))
  }

  linkTo(address: string): ServerLink {
    return nodeRedisLink(this.#user, address, this.now)
  }

  settings(): readonly ClientSetting[] {
    return nodeRedisSettings(this.#user, this.keyPrefix)
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(keys[0], ['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(keys[0], ['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  direct(words: readonly string[], key: string): Promise<unknown> {
    return this.#send(key, words)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  adopt(): void {
    this.#reconnects.adopt()
  }

  /** Reconnecting rejects all pending commands, so the application's client is left alone. */
  onReadonly(): void {
    const client = this.#single
    if (client?.isOpen !== true || !this.#reconnects.owned || !this.#reconnects.tryBegin()) return
    this.#reconnecting = true
    client.destroy()
    // The client retries by its own strategy, and reports failures as `error` events.
    client.connect().catch(() => undefined)
    this.#reconnecting = false
  }

  subscriber(events: SubscriberEvents, sharded: boolean): SubscriberPort {
    const user = this.#user
    if (!sharded) return nodeRedisSubscriber(user, events)
    const open = (address: string, heard: SubscriberEvents): SubscriberPort =>
      nodeRedisSubscriber(user, heard, address)
    return new ShardedSubscriber({ ...nodeRedisPrimaries(user), open }, events)
  }

  /** Subscribers are closed by themselves. */
  close(): Promise<void> {
    this.#waitConnections?.close()
    this.#user.off('node-error', this.#onNodeError)
    return Promise.resolve()
  }

  #ask(command: readonly string[], question: () => Promise<unknown>): Promise<RawReply> {
    const send = (): Promise<RawReply> => this.#answer(question)
    return this.cluster ? send() : this.#probes.ask(command, this.generation, send)
  }

  async #answer(question: () => Promise<unknown>): Promise<RawReply> {
    try {
      return normalise(await question())
    } catch (error) {
      throw toPortError({ error, unbroken: false, cluster: this.cluster })
    }
  }

  readonly #onNodeError = (): void => {
    if (isCluster(this.#user)) refreshTopology(this.#user)
  }

  #listen(changed: () => void): () => void {
    const client = this.#user
    // Clusters say 'connect'. A client that gives reconnecting up says so by an error only; the monitor is not
    // taken for an error handler: whether one is missing stays the user's matter.
    const events = ['ready', 'connect', 'end']
    for (const event of events) client.on(event, changed)
    client.on(errorMonitor, changed)
    // Some clusters of version 5 tell nothing of their state.
    const stopLooking = this.cluster ? every(LOOK_EVERY_MS, changed) : undefined
    return () => {
      stopLooking?.()
      for (const event of events) client.off(event, changed)
      client.off(errorMonitor, changed)
    }
  }
}

function senderOf(client: AnyNodeRedis): Send {
  if (isCluster(client)) return (firstKey, args) => client.sendCommand(firstKey, false, args, NO_MAPPING)
  if (isSentinel(client)) return (_firstKey, args) => sendOnce(client, args)
  if (isPool(client)) return (_firstKey, args) => client.sendCommand(args, NO_MAPPING)
  return (_firstKey, args) => unsentOf(client).send(args)
}

/** A cluster of version 5 does not say otherwise when it is ready. */
function knowsSlots(client: AnyNodeRedis): boolean {
  return isCluster(client) && client.masters.length > 0
}

/** Both versions refuse maintenance notifications over RESP2. */
function speaksResp3(client: NodeRedisClient): boolean {
  const { RESP, maintNotifications = 'disabled' } = client.options ?? {}
  if (RESP !== undefined) return RESP === 3
  return maintNotifications !== 'disabled' || defaultsToResp3(client)
}

/** Calls again and again until it is stopped; that does not keep the process alive. Returns how to stop. */
function every(ms: number, call: () => void): () => void {
  let timer: Timer | undefined
  let stopped = false
  const plan = (): void => {
    timer = systemClock.setTimer(turn, ms, false)
  }
  const turn = (): void => {
    call()
    if (!stopped) plan()
  }
  plan()
  return () => {
    stopped = true
    timer?.cancel()
  }
}
