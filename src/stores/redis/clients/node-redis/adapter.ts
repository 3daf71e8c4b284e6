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
  sendTo,
} from './topology.js'
import { openNodeRedisConnection, nodeRedisWaitSource } from './wait-connection.js'
import { onClientEvents } from '../shared/client-events.js'
import { reconnectCount } from '../shared/connection-generation.js'
import { sendOnce } from './send-once.js'
import { harmfulNodeRedisSettings } from './settings.js'
import { nodeRedisSubscriber } from './subscriber.js'
import type {
  ClientAdapter,
  ClientSetting,
  AckRequirement,
  Delivery,
  RawReply,
  Readiness,
  ScriptRun,
  ScriptCall,
} from '../adapter.js'
import type { ServerConnection, SubscriberEvents, SubscriberPort, ReplicatedReply } from '../adapter.js'
import { unsentCommandsOf } from './unsent-commands.js'
import { ShardedSubscriber } from '../shared/sharded-subscriber.js'
import { proberOf, type CommandProber } from '../shared/probes.js'
import { ReconnectLimiter } from '../shared/reconnect-limiter.js'
import { ReadyWatcher } from '../shared/ready-watcher.js'
import { normalise } from '../replies.js'
import { runCommand, runScript, type CommandConnection } from '../shared/run-script.js'

/**
 * The events by which plain and Sentinel clients announce a new link. Cluster nodes are left out, since a dead one
 * retries for ever.
 */
const RECONNECT_EVENTS = ['ready', 'topology-change']
const END_EVENTS = ['end']
/** The error events of cluster nodes, and those of a primary and its Sentinels, which version 5 does not pass on. */
const NODE_ERROR_EVENTS = ['node-error', 'client-error']
const NO_MAPPING = { typeMapping: undefined } as const
const READY_POLL_MS = 50

/** Sends one command; the first key decides the node. */
type Send = (firstKey: string | undefined, args: readonly string[]) => Promise<unknown>

/** The port over a client, cluster, Sentinel client or pool of node-redis 5 or 6. */
export class NodeRedisAdapter implements ClientAdapter, CommandConnection {
  readonly library = 'node-redis'
  readonly cluster: boolean
  readonly keyPrefix: string
  readonly now: () => number
  readonly #client: AnyNodeRedis
  /** The one link that it is, if it is one plain client. */
  readonly #singleClient: NodeRedisClient | undefined
  readonly #pooled: boolean
  readonly #send: Send
  readonly #readyWatcher: ReadyWatcher
  /** Opened with the first script that has to be waited for. */
  #waitPool: WaitPool | undefined
  readonly #errorTracker: LastErrorTracker
  readonly #reconnectLimiter: ReconnectLimiter
  readonly #prober: CommandProber
  /** True between `destroy()` and `connect()`, when the client reports that it is closed. */
  #reconnecting = false

  constructor(client: AnyNodeRedis, now: () => number) {
    this.#client = client
    this.now = now
    this.cluster = isCluster(client)
    // Commands that are sent as they are get no prefix from the client.
    this.keyPrefix = client._keyPrefix ?? client.options?.keyPrefix ?? ''
    this.#singleClient = isSingle(client) ? client : undefined
    this.#pooled = isPool(client)
    this.#errorTracker = errorTrackerOf(client, NODE_ERROR_EVENTS)
    // A pool counts as ready as soon as it is open, before any of its clients has logged in.
    if (!this.#pooled && this.readiness === 'ready') this.#errorTracker.markReady()
    if (this.cluster) client.on('node-error', this.#onNodeError)
    this.#send = senderOf(client)
    this.#reconnectLimiter = new ReconnectLimiter(now)
    this.#prober = proberOf(client, {
      // Otherwise it sends CLIENT SETINFO. A pool does not expose the options of its clients.
      minimalHandshake: this.#pooled || client.options?.disableClientInfo === true,
      openConnection: () => nodeRedisWaitSource(client, now).open(''),
    })
    this.#readyWatcher = new ReadyWatcher(
      () => this.readiness !== 'waiting',
      (changed) => this.#listen(changed),
    )
  }

  get readiness(): Readiness {
    const client = this.#client
    if (!client.isOpen) return this.#reconnecting ? 'waiting' : 'closed'
    if (client.isReady === false || (this.cluster && !knowsSlots(client))) return 'waiting'
    return this.#singleClient?.isPubSubActive === true && !speaksResp3(this.#singleClient)
      ? 'subscriber'
      : 'ready'
  }

  get database(): number {
    return this.#client.options?.database ?? 0
  }

  /** No client of this library sends twice; with a plain one, a call that waited for a new link counts as doubtful. */
  get connectionGeneration(): number {
    const single = this.#singleClient
    return single === undefined ? 0 : reconnectCount(single, single.socketEpoch, 'reconnecting')
  }

  /** A pool reports a lost connection only by passing on the error of its client. */
  get serverGeneration(): number {
    return this.#pooled ? reconnectCount(this.#client, undefined, errorMonitor) : this.connectionGeneration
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
    return addressOf(this.#client, key)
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
      isClusterNode ? sendTo(client, address, command) : this.#send(undefined, command),
    )
  }

  openConnection(address: string): ServerConnection {
    return openNodeRedisConnection(this.#client, address, this.now)
  }

  harmfulSettings(): readonly ClientSetting[] {
    return harmfulNodeRedisSettings(this.#client, this.keyPrefix)
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#send(keys[0], ['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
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

  /** Reconnecting rejects all pending commands, so the application's client is left alone. */
  onReadonly(): void {
    const client = this.#singleClient
    if (client?.isOpen !== true || !this.#reconnectLimiter.owned || !this.#reconnectLimiter.tryBegin()) return
    this.#reconnecting = true
    client.destroy()
    // The client retries by its own strategy, and reports failures as `error` events.
    client.connect().catch(() => undefined)
    this.#reconnecting = false
  }

  createSubscriber(events: SubscriberEvents, sharded: boolean): SubscriberPort {
    const client = this.#client
    if (!sharded) return nodeRedisSubscriber(client, events)
    const open = (address: string, nodeEvents: SubscriberEvents): SubscriberPort =>
      nodeRedisSubscriber(client, nodeEvents, address)
    return new ShardedSubscriber({ ...nodeRedisPrimaryLocator(client), open }, events)
  }

  /** Subscribers are closed by themselves. */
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

  #listen(changed: () => void): () => void {
    const client = this.#client
    // Clusters say 'connect'. A client that gives reconnecting up says so by an error only; the monitor is not
    // taken for an error handler: whether one is missing stays the user's matter.
    const events = ['ready', 'connect', 'end']
    for (const event of events) client.on(event, changed)
    client.on(errorMonitor, changed)
    // Some clusters of version 5 tell nothing of their state.
    const stopPolling = this.cluster ? startInterval(READY_POLL_MS, changed) : undefined
    return () => {
      stopPolling?.()
      for (const event of events) client.off(event, changed)
      client.off(errorMonitor, changed)
    }
  }
}

function senderOf(client: AnyNodeRedis): Send {
  if (isCluster(client)) return (firstKey, args) => client.sendCommand(firstKey, false, args, NO_MAPPING)
  if (isSentinel(client)) return (_firstKey, args) => sendOnce(client, args)
  if (isPool(client)) return (_firstKey, args) => client.sendCommand(args, NO_MAPPING)
  return (_firstKey, args) => unsentCommandsOf(client).send(args)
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
