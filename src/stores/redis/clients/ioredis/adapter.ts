import { isIP } from 'node:net'
import { systemClock } from '../../../../util/clock.js'
import { isInVain, toPortError } from '../errors.js'
import type { IoredisClient, IoredisOptions } from './client.js'
import { OWN_LINK } from './dedicated-connection.js'
import { lightCommands, type CommandClass } from './light-command.js'
import { addressOf, entryOf, ioredisPrimaries, nodeFor, nodeLinkedTo, primariesOf } from './topology.js'
import { ioredisLink, ioredisWaitLinks } from './wait-connection.js'
import { callOnce } from './send-once.js'
import { ioredisSettings } from './settings.js'
import { ioredisSubscriber } from './subscriber.js'
import { Writes } from './write-batcher.js'
import { askWhy, isMute } from './diagnose.js'
import { WaitConnections } from '../shared/wait-pool.js'
import { lastTroubleOf, type LastTrouble } from '../shared/last-error.js'
import { ClusterEpoch, linkCount } from '../shared/connection-generation.js'
import { onLinkChange } from '../shared/client-events.js'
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
import { ShardedSubscriber } from '../shared/sharded-subscriber.js'
import { probesOf, type Probes } from '../shared/probes.js'
import { Reconnects } from '../shared/reconnect-limiter.js'
import { ReadyWatch } from '../shared/ready-watcher.js'
import { normalise, normaliseTyped } from '../replies.js'
import { runCommand, runScript, type CommandLink } from '../shared/run-script.js'
import { backoffMs } from '../../../../util/timeouts.js'

const LONGEST_PAUSE_MS = 2_000
/** How long a client may need to connect until it is asked why. */
const PATIENCE_MS = 300

const GOING: ReadonlySet<string> = new Set(['reconnecting', 'disconnecting', 'close'])
/** The events that announce a new link. Those of cluster nodes are left out, since a dead node gets new links again and again. */
const LINKS = ['ready']
const ENDS = ['end']
const ENDED = { status: 'end' } as const

const ignore = (): void => undefined

/** The port over a client of ioredis 5 or 6. */
export class IoredisPort implements ClientPort, CommandLink {
  readonly client = 'ioredis'
  readonly cluster: boolean
  readonly keyPrefix: string
  readonly now: () => number
  /** With the setting `stringNumbers`, integers come as strings, and only Buffers tell them from texts. */
  readonly #typed: boolean
  readonly #user: IoredisClient
  /** Sends keys as they are; undefined while a client with a prefix has no such connection. */
  #sender: IoredisClient | undefined
  readonly #watch: ReadyWatch
  /** Opened with the first script that has to be waited for. */
  #waitConnections: WaitConnections | undefined
  readonly #epoch = new ClusterEpoch(countOf)
  /** How commands are made for the connection that they went out on last. */
  #making: { readonly sender: IoredisClient; readonly Command: CommandClass | undefined } | undefined
  readonly #reconnects: Reconnects
  readonly #probes: Probes
  readonly #trouble: LastTrouble
  readonly #writes = new Writes()

  constructor(client: IoredisClient, now: () => number) {
    const { options } = client
    this.#user = client
    this.now = now
    this.cluster = client.isCluster === true
    this.keyPrefix = textOf(options.keyPrefix)
    this.#typed = (options.stringNumbers ?? options.redisOptions?.stringNumbers) === true
    this.#sender = this.keyPrefix === '' ? client : undefined
    this.#trouble = lastTroubleOf(client, ['node error'])
    if (client.status === 'ready') this.#trouble.markReady()
    this.#reconnects = new Reconnects(now)
    this.#probes = probesOf(client, {
      // The ready check is an INFO.
      minimalHandshake: options.enableReadyCheck === false,
      openLink: () => ioredisWaitLinks(client, now).open(''),
    })
    this.#watch = new ReadyWatch(
      () => this.readiness !== 'waiting',
      (changed) => this.#listen(changed),
    )
  }

  get readiness(): Readiness {
    const state = stateOf(this.#user)
    if (this.#sender === this.#user || state === 'closed' || state === 'subscriber') return state
    // Our own connection is opened again when it has ended, as long as the user's client is open.
    return this.#sender !== undefined && stateOf(this.#sender) === 'ready' ? 'ready' : 'waiting'
  }

  get database(): number {
    return this.#user.condition?.select ?? this.#user.options.db ?? 0
  }

  get epoch(): number {
    const sender = this.#sender
    if (sender === undefined) return NaN
    return this.cluster ? this.#epoch.take(sender.nodes?.() ?? []) : countOf(sender)
  }

  get obstacle(): Error | undefined {
    return this.#trouble.error
  }

  get entry(): string {
    return entryOf(this.#user)
  }

  onceReady(listener: () => void): () => void {
    if (this.#sender !== this.#user) this.#openSender()
    else if (this.#user.status === 'wait') this.#user.connect().catch(ignore)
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
    this.#waitConnections ??= new WaitConnections(ioredisWaitLinks(this.#user, this.now))
    return this.#waitConnections.run(call, delivery, demand)
  }

  primaryOf(key: string): string {
    return this.cluster ? addressOf(this.#user, key) : ''
  }

  ask(command: readonly string[], key?: string): Promise<RawReply> {
    return this.#askOf(command, (sender) => (key === undefined ? sender : nodeFor(sender, key)))
  }

  primaries(): readonly string[] {
    return primariesOf(this.#user)
  }

  askAt(address: string, command: readonly string[]): Promise<RawReply> {
    return this.#askOf(command, (sender) => nodeLinkedTo(sender, address))
  }

  linkTo(address: string): ServerLink {
    return ioredisLink(this.#user, address, this.now)
  }

  settings(): readonly ClientSetting[] {
    return ioredisSettings(this.#user)
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    const sender = this.#ready()
    const Command = this.#commandFor(sender)
    if (Command !== undefined) {
      const words = [script.sha, String(keys.length), ...keys, ...args]
      this.#writes.begin(sender)
      const sent = sender.sendCommand(new Command('evalsha', words, this.#typed))
      this.#writes.sent(words.length)
      return sent
    }
    const sent = this.#typed
      ? sender.evalshaBuffer(script.sha, keys.length, keys, args)
      : sender.evalsha(script.sha, keys.length, keys, args)
    if (!this.cluster) return sent
    return sent.catch((error: unknown) => {
      if (!isInVain(error)) throw error
      // When keys are on the move it asks any node in turn, so that the last answer says nothing: their own node knows.
      return this.direct(['EVALSHA', script.sha, String(keys.length), ...keys, ...args], keys[0] ?? '')
    })
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    const sender = this.#ready()
    return this.#typed
      ? sender.evalBuffer(script.source, keys.length, keys, args)
      : sender.eval(script.source, keys.length, keys, args)
  }

  direct([name = '', ...args]: readonly string[], key: string): Promise<unknown> {
    const sender = nodeFor(this.#ready(), key)
    const Command = this.#commandFor(sender)
    if (Command !== undefined) {
      this.#writes.begin(sender)
      const sent = sender.sendCommand(new Command(name, args, this.#typed))
      this.#writes.sent(args.length)
      return sent
    }
    return this.#typed ? sender.callBuffer(name, ...args) : sender.call(name, ...args)
  }

  #askOf(command: readonly string[], choose: (sender: IoredisClient) => IoredisClient): Promise<RawReply> {
    const [name = '', ...args] = command
    const send = (unproven: boolean): Promise<RawReply> =>
      this.#answer(() =>
        unproven ? callOnce(this.#ready(), command) : choose(this.#ready()).call(name, ...args),
      )
    return this.cluster ? send(false) : this.#probes.ask(command, this.epoch, send)
  }

  async #answer(question: () => Promise<unknown>): Promise<RawReply> {
    try {
      return normalise(await question())
    } catch (error) {
      const trouble = toPortError({ error, unbroken: false, cluster: this.cluster })
      // A primary that is gone may have been replaced: nothing else asks who has its slots now.
      if (trouble.kind === 'connection') this.#user.refreshSlotsCache?.()
      throw trouble
    }
  }

  /**
   * The class of commands that go out at once. Undefined: the client's methods have to be used, or serve better.
   *
   * Automatic pipelining has one pipeline under way at a time: the server would be idle while the client reads, and
   * the client while the server works. But what the user has sent before must stay before ours, since a release may
   * follow on a write. In a cluster pipelines are worth their wait: each node gets few commands at a time.
   */
  #commandFor(sender: IoredisClient): CommandClass | undefined {
    if (this.cluster || (sender.options.enableAutoPipelining === true && sender.autoPipelineQueueSize !== 0))
      return undefined
    if (this.#making?.sender !== sender) this.#making = { sender, Command: lightCommands(sender) }
    return this.#making.Command
  }

  decode(reply: unknown): RawReply {
    return this.#typed ? normaliseTyped(reply) : normalise(reply)
  }

  adopt(): void {
    this.#reconnects.adopt()
  }

  /**
   * A demoted server keeps its connections open, so only a reconnect finds the new primary. The application's client
   * is reconnected only if its address is a host name or Sentinels, and its own settings do not handle this.
   */
  onReadonly(): void {
    if (this.cluster || !(this.#reconnects.owned || mayLeadElsewhere(this.#user.options))) return
    if (this.#reconnects.tryBegin()) this.#sender?.disconnect(true)
  }

  subscriber(events: SubscriberEvents, sharded: boolean): SubscriberPort {
    const user = this.#user
    if (!sharded) return ioredisSubscriber(user, events)
    const open = (address: string, heard: SubscriberEvents): SubscriberPort =>
      ioredisSubscriber(user, heard, address)
    return new ShardedSubscriber({ ...ioredisPrimaries(user), open }, events)
  }

  reopen(): void {
    if (this.#sender !== this.#user) this.#sender?.disconnect(true)
  }

  close(): Promise<void> {
    this.#waitConnections?.close()
    if (this.#sender !== this.#user) this.#closeSender()
    return Promise.resolve()
  }

  #ready(): IoredisClient {
    if (this.#sender === undefined) throw new Error('The client is offline')
    return this.#sender
  }

  #openSender(): void {
    if (stateOf(this.#user) === 'closed' || (this.#sender ?? ENDED).status !== 'end') return
    this.#closeSender()
    const sender = withoutPrefix(this.#user, this.cluster)
    sender.on('error', (error: unknown) => this.#trouble.note(error))
    sender.on('ready', this.#changed)
    this.#user.on('end', this.#closeSender)
    this.#sender = sender
    sender.connect().catch(ignore)
  }

  /** Wakes those who wait: the connection without prefix is not the one that the watch listens to. */
  readonly #changed = (): void => {
    this.#watch.check()
  }

  readonly #closeSender = (): void => {
    this.#user.off('end', this.#closeSender)
    this.#sender?.disconnect()
    this.#sender = undefined
  }

  #listen(changed: () => void): () => void {
    const user = this.#user
    const askWhyIfMute = (): void => {
      if (isMute(user)) askWhy(user, this.#trouble)
    }
    const failure = this.cluster ? 'node error' : 'close'
    for (const event of ['ready', 'end']) user.on(event, changed)
    user.on(failure, askWhyIfMute)
    // Behind Sentinels it may go on connecting for ever.
    const patience = systemClock.setTimer(askWhyIfMute, PATIENCE_MS, false)
    return () => {
      patience.cancel()
      for (const event of ['ready', 'end']) user.off(event, changed)
      user.off(failure, askWhyIfMute)
    }
  }
}

function countOf(client: IoredisClient): number {
  return linkCount(client, client.connectionEpoch, 'close')
}

function stateOf(client: IoredisClient): Readiness {
  const { status, mode } = client
  // Closed by the user between two attempts to reconnect, or as a cluster, it does not get as far as 'end'.
  if (status === 'end' || (client.manuallyClosing === true && GOING.has(status))) return 'closed'
  if (mode !== undefined && mode !== 'normal') return 'subscriber'
  // A half-closed link still counts as ready for ioredis, which then queues what it is given.
  return status === 'ready' && client.stream?.writable !== false ? 'ready' : 'waiting'
}

function mayLeadElsewhere(options: IoredisOptions): boolean {
  if (typeof options.retryStrategy !== 'function' || typeof options.reconnectOnError === 'function')
    return false
  if (options.autoResendUnfulfilledCommands === false) return false
  if (Array.isArray(options.sentinels)) return true
  return options.path === undefined && isIP(options.host ?? 'localhost') === 0
}

function withoutPrefix(client: IoredisClient, cluster: boolean): IoredisClient {
  if (!cluster) return client.duplicate({ ...OWN_LINK, retryStrategy: pauseBefore })
  const redisOptions = { ...client.options.redisOptions, keyPrefix: '' }
  return client.duplicate([], { keyPrefix: '', lazyConnect: true, redisOptions })
}

function pauseBefore(attempt: number): number {
  return backoffMs(attempt - 1, 50, LONGEST_PAUSE_MS) * (1 + Math.random() / 4)
}

function textOf(prefix: unknown): string {
  if (typeof prefix === 'string') return prefix
  return Buffer.isBuffer(prefix) ? prefix.toString() : ''
}
