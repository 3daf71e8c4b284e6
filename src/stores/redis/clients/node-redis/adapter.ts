import { errorMonitor } from 'node:events'
import { toAdapterError } from '../errors.js'
import { systemClock, type Timer } from '../../../../util/clock.js'
import { defaultsToResp3, isCluster, isPool, isSentinel, isSingle } from './client.js'
import type { AnyNodeRedis, NodeRedisClient } from './client.js'
import { WaitPool } from '../shared/wait-pool.js'
import { errorTrackerOf, type LastErrorTracker } from '../shared/last-error.js'
import {
  addressOf,
  seedAddressOf,
  nodeRedisPrimaryLocator,
  primariesOf,
  refreshTopology,
  sendToPrimary,
} from './topology.js'
import { openNodeRedisConnection, nodeRedisWaitSource } from './wait-connection.js'
import { onClientEvents } from '../shared/client-events.js'
import { reconnectCount } from '../shared/connection-generation.js'
import { connectionOptionsOf, PLAIN_COMMAND } from './options.js'
import { PoolSender } from './pool.js'
import { ReplyStagger } from './reply-stagger.js'
import { sendOnce } from './send-once.js'
import { harmfulNodeRedisSettings } from './settings.js'
import { nodeRedisSubscriber } from './subscriber.js'
import type {
  ClientAdapter,
  HarmfulClientSetting,
  AckRequirement,
  Delivery,
  RawReply,
  Readiness,
  ScriptRun,
  ScriptCall,
} from '../adapter.js'
import type { ServerConnection, SubscriberEvents, SubscriberAdapter, ReplicatedReply } from '../adapter.js'
import { unsentCommandsOf } from './unsent-commands.js'
import { ShardedSubscriber } from '../shared/sharded-subscriber.js'
import { proberOf, type CommandProber } from '../shared/probes.js'
import { ReconnectLimiter } from '../shared/reconnect-limiter.js'
import { ReadyWatcher } from '../shared/ready-watcher.js'
import { normalise } from '../replies.js'
import { runCommand, runScript, type CommandConnection } from '../shared/run-script.js'

/**
 * The events with which single-server and Sentinel clients signal a new connection. Events of individual
 * cluster nodes are not included, because the client would emit them endlessly while it retries a dead node.
 */
const RECONNECT_EVENTS = ['ready', 'topology-change']
const END_EVENTS = ['end']
/**
 * The events that report an error of a single node of a cluster or Sentinel client. node-redis 5 does not
 * re-emit them as `error`.
 */
const NODE_ERROR_EVENTS = ['node-error', 'client-error']
const READY_POLL_MS = 50

/** Sends one command. In a cluster, `firstKey` selects the node. */
type Send = (firstKey: string | undefined, args: readonly string[]) => Promise<unknown>

/** The adapter for a node-redis 5 or 6 client, cluster, Sentinel client or pool. */
export class NodeRedisAdapter implements ClientAdapter, CommandConnection {
  readonly library = 'node-redis'
  readonly cluster: boolean
  readonly keyPrefix: string
  readonly now: () => number
  readonly #client: AnyNodeRedis
  /** The same client as `#client` if it has a single connection, and otherwise undefined. */
  readonly #singleClient: NodeRedisClient | undefined
  readonly #isPool: boolean
  readonly #send: Send
  readonly #readyWatcher: ReadyWatcher
  /**
   * The connections that run scripts followed by WAIT. The pool is created on the first call to `runAndWait`.
   */
  #waitPool: WaitPool | undefined
  readonly #errorTracker: LastErrorTracker
  readonly #reconnectLimiter: ReconnectLimiter
  readonly #prober: CommandProber
  readonly #replyStagger = new ReplyStagger()
  /**
   * True while this adapter reconnects the client by calling `destroy()` and then `connect()`. Between the
   * two calls, the client wrongly appears to be closed.
   */
  #reconnecting = false

  constructor(client: AnyNodeRedis, now: () => number) {
    this.#client = client
    this.now = now
    this.cluster = isCluster(client)
    // In node-redis, `sendCommand` ignores the client's key prefix. The adapter can therefore send keys
    // unchanged over the user's connection.
    this.keyPrefix = client._keyPrefix ?? client.options?.keyPrefix ?? ''
    this.#singleClient = isSingle(client) ? client : undefined
    this.#isPool = isPool(client)
    this.#errorTracker = errorTrackerOf(client, NODE_ERROR_EVENTS)
    // Do not treat a ready pool as proof that the password was accepted. A pool reports that it is ready as
    // soon as it is open, before any of its clients has logged in.
    if (!this.#isPool && this.readiness === 'ready') this.#errorTracker.markReady()
    if (this.cluster) client.on('node-error', this.#onNodeError)
    this.#send = createSendFunction(client)
    this.#reconnectLimiter = new ReconnectLimiter(now)
    this.#prober = proberOf(client, {
      // Some proxies close the connection on commands that they do not support, such as CLIENT SETINFO.
      // node-redis sends that command while connecting, so a connected client can be behind such a proxy only
      // if `disableClientInfo` is set. A pool does not expose that option, so assume that it is set.
      minimalHandshake: this.#isPool || client.options?.disableClientInfo === true,
      openConnection: () => nodeRedisWaitSource(client, now).open(''),
    })
    this.#readyWatcher = new ReadyWatcher(
      () => this.readiness !== 'waiting',
      (onStateChange) => this.#listen(onStateChange),
    )
  }

  get readiness(): Readiness {
    const client = this.#client
    if (!client.isOpen) return this.#reconnecting ? 'waiting' : 'closed'
    if (client.isReady === false || (this.cluster && !hasSlotMap(client))) return 'waiting'
    return this.#singleClient?.isPubSubActive === true && !speaksResp3(this.#singleClient)
      ? 'subscriber'
      : 'ready'
  }

  get database(): number {
    return connectionOptionsOf(this.#client)?.database ?? 0
  }

  /**
   * A counter that changes whenever a single-connection client reconnects. A call during which it changed may
   * have been sent twice. The counter is constant for other kinds of client, which never resend commands.
   */
  get connectionGeneration(): number {
    const singleClient = this.#singleClient
    return singleClient === undefined
      ? 0
      : reconnectCount(singleClient, singleClient.socketEpoch, 'reconnecting')
  }

  /**
   * A counter that changes whenever the client may have reconnected. For a pool it is the number of errors,
   * because a pool gives no other sign of a lost connection.
   */
  get serverGeneration(): number {
    return this.#isPool ? reconnectCount(this.#client, undefined, errorMonitor) : this.connectionGeneration
  }

  get lastError(): Error | undefined {
    return this.#errorTracker.error
  }

  get seedAddress(): string {
    return seedAddressOf(this.#client)
  }

  onceReady(listener: () => void): () => void {
    return this.#readyWatcher.add(listener)
  }

  onReconnect(listener: () => void): () => void {
    return onClientEvents(this.#client, RECONNECT_EVENTS, listener)
  }

  onLoginRefused(listener: (error: Error) => void): () => void {
    return this.#errorTracker.onLoginRefused(listener, this.readiness === 'waiting')
  }

  onClosed(listener: () => void): () => void {
    return onClientEvents(this.#client, END_EVENTS, listener)
  }

  run<R>(call: ScriptCall, run: ScriptRun<R>): Promise<R> {
    return runScript(this, call, run)
  }

  command(args: readonly string[], key: string, delivery: Delivery): Promise<RawReply> {
    return runCommand(this, { args, key }, delivery)
  }

  runAndWait(call: ScriptCall, delivery: Delivery, requirement: AckRequirement): Promise<ReplicatedReply> {
    this.#waitPool ??= new WaitPool(nodeRedisWaitSource(this.#client, this.now))
    return this.#waitPool.run(call, delivery, requirement)
  }

  primaryOf(key: string): string {
    return this.cluster ? addressOf(this.#client, key) : ''
  }

  query(command: readonly string[], key?: string): Promise<RawReply> {
    const address = key === undefined ? '' : addressOf(this.#client, key)
    return address === ''
      ? this.#query(command, () => this.#send(key, command))
      : this.queryAt(address, command)
  }

  primaries(): readonly string[] {
    return primariesOf(this.#client)
  }

  queryAt(address: string, command: readonly string[]): Promise<RawReply> {
    const client = this.#client
    const isClusterNode = isCluster(client) && address !== ''
    return this.#query(command, () =>
      isClusterNode ? sendToPrimary(client, address, command) : this.#send(undefined, command),
    )
  }

  openConnection(address: string): ServerConnection {
    return openNodeRedisConnection(this.#client, address, this.now)
  }

  harmfulSettings(): readonly HarmfulClientSetting[] {
    return harmfulNodeRedisSettings(this.#client, this.keyPrefix)
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    // Spreading would reallocate the array several times for a batch.
    const reply = this.#send(keys[0], ['EVALSHA', script.sha, String(keys.length)].concat(keys, args))
    return this.#replyStagger.pace(reply, keys.length)
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(keys[0], ['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  sendCommand(args: readonly string[], key: string): Promise<unknown> {
    return this.#send(key, args)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  markOwned(): void {
    this.#reconnectLimiter.markOwned()
  }

  /**
   * Handles a READONLY reply by reconnecting, but only if Holdfast created the client. Reconnecting a
   * user-supplied client would reject the application's pending commands.
   */
  onReadonly(): void {
    const client = this.#singleClient
    if (client?.isOpen !== true || !this.#reconnectLimiter.owned || !this.#reconnectLimiter.tryBegin()) return
    this.#reconnecting = true
    client.destroy()
    // Ignore a failure here. The client keeps trying to connect according to its `reconnectStrategy`, and
    // reports failures as `error` events.
    client.connect().catch(() => undefined)
    this.#reconnecting = false
  }

  createSubscriber(events: SubscriberEvents, sharded: boolean): SubscriberAdapter {
    const client = this.#client
    if (!sharded) return nodeRedisSubscriber(client, events)
    const open = (address: string, nodeEvents: SubscriberEvents): SubscriberAdapter =>
      nodeRedisSubscriber(client, nodeEvents, address)
    return new ShardedSubscriber({ ...nodeRedisPrimaryLocator(client), open }, events)
  }

  /** Closes the adapter's connections, except for subscribers, which have their own `close()`. */
  close(): Promise<void> {
    this.#waitPool?.close()
    this.#client.off('node-error', this.#onNodeError)
    return Promise.resolve()
  }

  #query(command: readonly string[], sendCommand: () => Promise<unknown>): Promise<RawReply> {
    const send = (): Promise<RawReply> => this.#sendQuery(sendCommand)
    return this.cluster ? send() : this.#prober.query(command, this.serverGeneration, send)
  }

  async #sendQuery(sendCommand: () => Promise<unknown>): Promise<RawReply> {
    try {
      return normalise(await sendCommand())
    } catch (error) {
      throw toAdapterError({ error, sameConnection: false, cluster: this.cluster })
    }
  }

  readonly #onNodeError = (): void => {
    if (isCluster(this.#client)) refreshTopology(this.#client)
  }

  #listen(onStateChange: () => void): () => void {
    const client = this.#client
    // A cluster client signals readiness with 'connect' instead of 'ready'. Errors are observed too, because
    // they are the only sign that a client has stopped reconnecting. Use `errorMonitor` for that: an `error`
    // listener would hide errors that the application does not handle.
    const events = ['ready', 'connect', 'end']
    for (const event of events) client.on(event, onStateChange)
    client.on(errorMonitor, onStateChange)
    // Some node-redis 5 cluster clients emit no state events, so poll as well.
    const stopPolling = this.cluster ? startInterval(READY_POLL_MS, onStateChange) : undefined
    return () => {
      stopPolling?.()
      for (const event of events) client.off(event, onStateChange)
      client.off(errorMonitor, onStateChange)
    }
  }
}

function createSendFunction(client: AnyNodeRedis): Send {
  if (isCluster(client)) return (firstKey, args) => client.sendCommand(firstKey, false, args, PLAIN_COMMAND)
  if (isSentinel(client)) return (_firstKey, args) => sendOnce(client, args)
  if (isPool(client)) {
    const sender = new PoolSender(client)
    return (_firstKey, args) => sender.send(args)
  }
  return (_firstKey, args) => unsentCommandsOf(client).send(args)
}

/**
 * Whether a cluster client has loaded its slot map. In node-redis 5, which has no `isReady` on clusters, this
 * is the only sign of readiness.
 */
function hasSlotMap(client: AnyNodeRedis): boolean {
  return isCluster(client) && client.masters.length > 0
}

/**
 * Whether the client uses RESP3. Enabled maintenance notifications imply RESP3, because node-redis 5 and 6
 * reject them with RESP2.
 */
function speaksResp3(client: NodeRedisClient): boolean {
  const { RESP, maintNotifications = 'disabled' } = client.options ?? {}
  if (RESP !== undefined) return RESP === 3
  return maintNotifications !== 'disabled' || defaultsToResp3(client)
}

/** Calls `call` repeatedly without keeping the process alive. Returns a function that stops the timer. */
function startInterval(intervalMs: number, call: () => void): () => void {
  let timer: Timer | undefined
  let stopped = false
  const schedule = (): void => {
    timer = systemClock.setTimer(tick, intervalMs, false)
  }
  const tick = (): void => {
    call()
    if (!stopped) schedule()
  }
  schedule()
  return () => {
    stopped = true
    timer?.cancel()
  }
}
