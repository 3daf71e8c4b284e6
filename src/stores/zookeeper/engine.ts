import type { Clock } from '../../util/clock.js'
import { globMatcher } from '../../util/glob.js'
import type { ObjectType } from '../../diagnostics.js'
import { abandon, newDelivery, noteAnswered, noteSending, type Delivery } from '../../engine/delivery.js'
import { EngineError, type Engine, type Hint, type Subscription, type Topic } from '../../engine/engine.js'
import type { AnyExamination, ExaminationOrder } from '../../engine/facts.js'
import type { ForeignReply, Operation, PresenceOperation, ReplyOf } from '../../engine/operations.js'
import { LocalEntries, sessionEndedError } from './sequential/local-entries.js'
import {
  fairHandlers,
  fencedHandlers,
  lockHandlers,
  readWriteHandlers,
  type LockServices,
} from './sequential/handlers.js'
import { WakeUps } from './sequential/wake-ups.js'
import { QueueLocks } from './sequential/locks.js'
import { QueueInspector } from './sequential/inspector.js'
import { multiHandlers } from './sequential/multi-lock.js'
import { applyToLatch, Counters } from './sequential/counters.js'
import { permitsHandlers } from './sequential/permits/handlers.js'
import { deleteTotal } from './sequential/permits/totals.js'
import { Permits } from './sequential/permits/permits.js'
import { Reservations } from './sequential/permits/reservations.js'
import type { SessionAdapter, StoreAdapter } from './sequential/adapter.js'
import { SessionManager } from './sequential/session-manager.js'

/** The handlers without their types, whose product is too large for the compiler. */
const HANDLERS: Readonly<Record<string, unknown>> = {
  ...lockHandlers,
  ...fairHandlers,
  ...fencedHandlers,
  ...readWriteHandlers,
  ...multiHandlers,
  ...permitsHandlers,
}
type Handler<O extends Operation> = (
  operation: O,
  delivery: Delivery,
  services: LockServices,
) => Promise<ReplyOf<O>>

/** What is there instead of the objects that exist for the sake of other stores. */
const ALTERNATIVES: Readonly<Partial<Record<ObjectType, string>>> = {
  mutex: 'use lock()',
  spinLock: 'use lock(), whose waiters are told of each release',
  semaphore: 'use permitSemaphore(), whose permits come back when their process ends',
  redLock: 'use lock(): the store is a majority by itself',
}
/** What only looks. */
const READ_ONLY_OPS: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
  'lock.inspect',
  'read.inspect',
  'write.inspect',
  'latch.inspect',
  'fenced.token',
  'permits.count',
  'permits.rest',
  'survey.look',
])
/** Whoever is given names asks for all of them at once. */
const NAMES_PER_PAGE = 50

/** `index` is set if the operation has several names. */
type IndexedForeignReply = ForeignReply & { readonly index?: number }

function isForeignReply(reply: unknown): reply is IndexedForeignReply {
  return typeof reply === 'object' && reply !== null && 'outcome' in reply && reply.outcome === 'foreign'
}

/** What the engine works with. */
export interface ZooKeeperEngineOptions {
  readonly clock: Clock
  /** How long a list waits for a connection, since it has no deadline of its own. */
  readonly listTimeoutMs: number
}

/** The engine for stores that keep places in order, and end them with the session of their owner. */
export class ZooKeeperEngine implements Engine {
  readonly name: string
  readonly keyPrefix = ''
  readonly ordered = true
  readonly unreferenced = true
  readonly #store: StoreAdapter
  readonly #clock: Clock
  readonly #listTimeoutMs: number
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries
  readonly #wakeUps: WakeUps
  readonly #reservations: Reservations
  readonly #services: LockServices & { readonly permits: Permits; readonly counters: Counters }
  readonly #sessionLostListeners = new Set<() => void>()
  readonly #connectionListeners = new Set<() => void>()
  #closing = false

  constructor(
    store: StoreAdapter,
    session: SessionAdapter,
    { clock, listTimeoutMs }: ZooKeeperEngineOptions,
  ) {
    this.name = store.name
    this.#store = store
    this.#clock = clock
    this.#listTimeoutMs = listTimeoutMs
    this.#wakeUps = new WakeUps(() => this.connected)
    this.#entries = new LocalEntries(clock, {
      // Who waits in this process may have no place yet, since only the first does.
      onReleased: (entry) => {
        this.#wakeUps.notify({ family: entry.family, name: entry.name })
      },
      onEmpty: () => {
        if (this.#closing) void this.#sessions.close()
      },
    })
    this.#sessions = new SessionManager(
      { store, clock, first: session },
      {
        onDown: () => {
          this.#wakeUps.notifyAll('down')
          if (this.#closing) this.#closeIfStillDisconnected()
        },
        onUp: () => {
          this.#wakeUps.notifyAll('resync')
          for (const listener of [...this.#connectionListeners]) listener()
        },
        onEnded: () => {
          for (const listener of [...this.#sessionLostListeners]) listener()
          this.#entries.forgetAll()
        },
      },
    )
    const dependencies = { clock, sessions: this.#sessions, entries: this.#entries, wakeUps: this.#wakeUps }
    const counters = new Counters(dependencies)
    this.#reservations = new Reservations(dependencies)
    const permits = new Permits(dependencies, counters, this.#reservations)
    this.#services = {
      locks: new QueueLocks(dependencies),
      inspector: new QueueInspector(dependencies),
      permits,
      counters,
    }
  }

  get connected(): boolean {
    return this.#sessions.current.state === 'up'
  }

  get closed(): boolean {
    return this.#sessions.closed
  }

  get whereabouts(): { readonly address: string; readonly trouble: Error | undefined } {
    return { address: this.#store.address, trouble: this.#sessions.current.lastError }
  }

  /** A session is proven by writes, and each proof lasts for a time only. */
  get trustMs(): number {
    return this.#sessions.current.validityMs
  }

  onLinkChange(listener: () => void): () => void {
    this.#connectionListeners.add(listener)
    return () => this.#connectionListeners.delete(listener)
  }

  onSessionLost(listener: () => void): () => void {
    this.#sessionLostListeners.add(listener)
    return () => this.#sessionLostListeners.delete(listener)
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const isFirstSend = delivery.sends === 0
    // Writes are noted when they are sent. Without a note, whoever gives up is told that there was no connection.
    if (this.connected && READ_ONLY_OPS.has(operation.op)) noteSending(delivery, this.#clock.now())
    const reply = await this.#execute(operation, delivery).catch((error: unknown) => {
      // A session that was closed to remove a stuck node has a successor.
      const replaced = error instanceof EngineError && error.kind === 'closed' && !this.closed
      throw replaced ? sessionEndedError(error.outcome) : error
    })
    // Nothing is ever sent twice, and what was not answered is looked for.
    noteAnswered(delivery, isFirstSend)
    return (isForeignReply(reply) ? await this.#withDescription(operation, reply) : reply) as ReplyOf<O>
  }

  /** Adds what the name holds to the reply. If that cannot be read, the reply stays as it is. */
  async #withDescription(operation: Operation, reply: IndexedForeignReply): Promise<IndexedForeignReply> {
    const names = 'names' in operation ? operation.names : 'name' in operation ? [operation.name] : []
    const name = names[reply.index ?? 0]
    if (name === undefined) return reply
    return { ...reply, found: await this.#sessions.current.describe(name).catch(() => undefined) }
  }

  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription {
    return this.#wakeUps.add(topic, listener)
  }

  listenTo(): Subscription {
    return { live: Promise.resolve(false), silent: true, close: () => undefined }
  }

  async *names(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    const matches = globMatcher(pattern)
    const names = (await (await this.#connectedSession()).listNames()).filter(matches)
    for (let from = 0; from < names.length; from += NAMES_PER_PAGE)
      yield names.slice(from, from + NAMES_PER_PAGE)
  }

  async *clients(): AsyncGenerator<readonly string[], void, undefined> {
    yield await (await this.#connectedSession()).listClients()
  }

  async #connectedSession(): Promise<SessionAdapter> {
    const delivery = newDelivery()
    const onTimeout = (): void => {
      abandon(delivery)
    }
    const timer = this.#clock.setTimer(onTimeout, this.#listTimeoutMs, true)
    try {
      return await this.#sessions.ready(delivery)
    } finally {
      timer.cancel()
    }
  }

  /** All renewals share one write. */
  batchKey(): string {
    return ''
  }

  checkName(): void {
    // What a path cannot have is encoded.
  }

  checkObject(type: ObjectType): void {
    const alternative = ALTERNATIVES[type]
    if (alternative !== undefined)
      throw new TypeError(`There is no ${type}() on ${this.name}: ${alternative}`)
  }

  checkWatch(): void {
    throw new TypeError(`watch() tells of writes to Redis or Valkey, and this is ${this.name}`)
  }

  examine({ limitMs: timeoutMs }: ExaminationOrder): Promise<AnyExamination> {
    return this.#store.collectFacts(timeoutMs)
  }

  /** What is still held ends by itself: others must not enter under work that goes on. */
  async close(): Promise<void> {
    this.#closing = true
    this.#entries.minHolds.warnOfExit()
    if (this.#entries.isEmpty) await this.#sessions.close()
    else if (!this.connected) this.#closeIfStillDisconnected()
  }

  /** Without a connection for so long, what is held cannot be ended before its session is. */
  #closeIfStillDisconnected(): void {
    const closeIfDisconnected = (): void => {
      if (!this.connected) void this.#sessions.close()
    }
    this.#clock.setTimer(closeIfDisconnected, this.trustMs, false)
  }

  async #execute(operation: Operation, delivery: Delivery): Promise<unknown> {
    switch (operation.op) {
      case 'presence.tell':
      case 'presence.ask':
      case 'presence.end':
        return this.#presence(operation, delivery)
      case 'server.identify': {
        const id = await (await this.#sessions.ready(delivery)).readDataId()
        return { runId: id, dataId: id }
      }
      case 'latch.set':
      case 'latch.countDown':
      case 'latch.cancel':
      case 'latch.delete':
      case 'latch.inspect':
        return applyToLatch(operation, delivery, this.#services.counters)
      // This deletes a permit semaphore, since the engine has no other kind.
      case 'semaphore.delete':
        return deleteTotal(this.#services.counters, operation, delivery)
      // What was deleted has given nobody anything that could be taken back.
      case 'semaphore.end':
        return { outcome: 'marked' }
      // Only semaphores reserve. The waiters of a lock already have places in its queue.
      case 'reservation.set':
        return this.#reservations.set(operation, delivery)
      case 'survey.look':
        return this.#services.inspector.inspectAny(operation.name, delivery)
      default: {
        // The compiler cannot see that handler and reply belong to this operation; the table pairs them.
        const handler = HANDLERS[operation.op] as Handler<Operation> | undefined
        if (handler !== undefined) return handler(operation, delivery, this.#services)
        const reason = `${operation.op} is not offered on ${this.name}`
        throw new EngineError(reason, { kind: 'refused', outcome: 'not-applied' })
      }
    }
  }

  async #presence(operation: PresenceOperation, delivery: Delivery): Promise<ReplyOf<PresenceOperation>> {
    const session = await this.#sessions.ready(delivery)
    switch (operation.op) {
      case 'presence.tell':
        await session.publishPresence(operation.client, operation.card)
        return { outcome: 'told' }
      case 'presence.ask': {
        const card = await session.readPresence(operation.client)
        return card === undefined ? { outcome: 'unknown' } : { outcome: 'known', card }
      }
      case 'presence.end':
        await session.deletePresence(operation.client)
        return { outcome: 'forgotten' }
    }
  }
}
