import type { Clock } from '../../util/clock.js'
import { globMatcher } from '../../util/glob.js'
import type { ObjectType } from '../../diagnostics.js'
import { abandon, newDelivery, noteAnswered, noteSending, type Delivery } from '../../engine/delivery.js'
import { EngineError, type Engine, type Hint, type Subscription, type Topic } from '../../engine/engine.js'
import type { AnyExamination, ExaminationOrder } from '../../engine/facts.js'
import type { ForeignReply, Operation, PresenceOperation, ReplyOf } from '../../engine/operations.js'
import { Claims, sessionOver } from './sequential/local-entries.js'
import {
  fairHandlers,
  fencedHandlers,
  lockHandlers,
  readWriteHandlers,
  type Lines,
} from './sequential/handlers.js'
import { Hints } from './sequential/wake-ups.js'
import { LineLocks } from './sequential/locks.js'
import { LineView } from './sequential/inspector.js'
import { multiHandlers } from './sequential/multi-lock.js'
import { applyToLatch, Numbers } from './sequential/counters.js'
import { permitsHandlers } from './sequential/permits/handlers.js'
import { deleteTotal } from './sequential/permits/totals.js'
import { Permits } from './sequential/permits/permits.js'
import { Reservations } from './sequential/permits/reservations.js'
import type { LineSession, LineStore } from './sequential/adapter.js'
import { Sessions } from './sequential/session-manager.js'

/** The handlers without their types, whose product is too large for the compiler. */
const BY_NAME: Readonly<Record<string, unknown>> = {
  ...lockHandlers,
  ...fairHandlers,
  ...fencedHandlers,
  ...readWriteHandlers,
  ...multiHandlers,
  ...permitsHandlers,
}
type Handler<O extends Operation> = (operation: O, delivery: Delivery, lines: Lines) => Promise<ReplyOf<O>>

/** What is there instead of the objects that exist for the sake of other stores. */
const INSTEAD: Readonly<Partial<Record<ObjectType, string>>> = {
  mutex: 'use lock()',
  spinLock: 'use lock(), whose waiters are told of each release',
  semaphore: 'use permitSemaphore(), whose permits come back when their process ends',
  redLock: 'use lock(): the store is a majority by itself',
}
/** What only looks. */
const READS: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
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
const LISTED = 50

/** `index` is set if the operation has several names. */
type ForeignAt = ForeignReply & { readonly index?: number }

function isForeignReply(reply: unknown): reply is ForeignAt {
  return typeof reply === 'object' && reply !== null && 'outcome' in reply && reply.outcome === 'foreign'
}

/** What the engine works with. */
export interface LineEngineOptions {
  readonly clock: Clock
  /** How long a list waits for a connection, since it has no deadline of its own. */
  readonly patienceMs: number
}

/** The engine for stores that keep places in order, and end them with the session of their owner. */
export class LineEngine implements Engine {
  readonly name: string
  readonly keyPrefix = ''
  readonly ordered = true
  readonly unreferenced = true
  readonly #store: LineStore
  readonly #clock: Clock
  readonly #patienceMs: number
  readonly #sessions: Sessions
  readonly #claims: Claims
  readonly #hints: Hints
  readonly #reservations: Reservations
  readonly #parts: Lines & { readonly permits: Permits; readonly numbers: Numbers }
  readonly #lost = new Set<() => void>()
  readonly #linked = new Set<() => void>()
  #leaving = false

  constructor(store: LineStore, session: LineSession, { clock, patienceMs }: LineEngineOptions) {
    this.name = store.name
    this.#store = store
    this.#clock = clock
    this.#patienceMs = patienceMs
    this.#hints = new Hints(() => this.connected)
    this.#claims = new Claims(clock, {
      // Who waits in this process may have no place yet, since only the first does.
      onLeft: (claim) => {
        this.#hints.tell({ family: claim.family, name: claim.name })
      },
      onEmpty: () => {
        if (this.#leaving) void this.#sessions.close()
      },
    })
    this.#sessions = new Sessions(
      { store, clock, first: session },
      {
        onDown: () => {
          this.#hints.tellAll('down')
          if (this.#leaving) this.#giveUpLater()
        },
        onUp: () => {
          this.#hints.tellAll('resync')
          for (const listener of [...this.#linked]) listener()
        },
        onOver: () => {
          for (const listener of [...this.#lost]) listener()
          this.#claims.forgetAll()
        },
      },
    )
    const setting = { clock, sessions: this.#sessions, claims: this.#claims, hints: this.#hints }
    const numbers = new Numbers(setting)
    this.#reservations = new Reservations(setting)
    const permits = new Permits(setting, numbers, this.#reservations)
    this.#parts = { locks: new LineLocks(setting), view: new LineView(setting), permits, numbers }
  }

  get connected(): boolean {
    return this.#sessions.present.state === 'up'
  }

  get closed(): boolean {
    return this.#sessions.closed
  }

  get whereabouts(): { readonly address: string; readonly trouble: Error | undefined } {
    return { address: this.#store.address, trouble: this.#sessions.present.trouble }
  }

  /** A session is proven by writes, and each proof lasts for a time only. */
  get trustMs(): number {
    return this.#sessions.present.trustMs
  }

  onLinkChange(listener: () => void): () => void {
    this.#linked.add(listener)
    return () => this.#linked.delete(listener)
  }

  onSessionLost(listener: () => void): () => void {
    this.#lost.add(listener)
    return () => this.#lost.delete(listener)
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const first = delivery.sends === 0
    // Writes are noted when they are sent. Without a note, whoever gives up is told that there was no connection.
    if (this.connected && READS.has(operation.op)) noteSending(delivery, this.#clock.now())
    const reply = await this.#execute(operation, delivery).catch((error: unknown) => {
      // A session that was closed to remove a stuck node has a successor.
      const replaced = error instanceof EngineError && error.kind === 'closed' && !this.closed
      throw replaced ? sessionOver(error.outcome) : error
    })
    // Nothing is ever sent twice, and what was not answered is looked for.
    noteAnswered(delivery, first)
    return (isForeignReply(reply) ? await this.#described(operation, reply) : reply) as ReplyOf<O>
  }

  /** Adds what the name holds to the reply. If that cannot be read, the reply stays as it is. */
  async #described(operation: Operation, reply: ForeignAt): Promise<ForeignAt> {
    const names = 'names' in operation ? operation.names : 'name' in operation ? [operation.name] : []
    const name = names[reply.index ?? 0]
    if (name === undefined) return reply
    return { ...reply, found: await this.#sessions.present.describe(name).catch(() => undefined) }
  }

  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription {
    return this.#hints.add(topic, listener)
  }

  listenTo(): Subscription {
    return { live: Promise.resolve(false), silent: true, close: () => undefined }
  }

  async *names(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    const fits = globMatcher(pattern)
    const names = (await (await this.#soon()).names()).filter(fits)
    for (let from = 0; from < names.length; from += LISTED) yield names.slice(from, from + LISTED)
  }

  async *clients(): AsyncGenerator<readonly string[], void, undefined> {
    yield await (await this.#soon()).clients()
  }

  async #soon(): Promise<LineSession> {
    const delivery = newDelivery()
    const late = (): void => {
      abandon(delivery)
    }
    const timer = this.#clock.setTimer(late, this.#patienceMs, true)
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
    const instead = INSTEAD[type]
    if (instead !== undefined) throw new TypeError(`There is no ${type}() on ${this.name}: ${instead}`)
  }

  checkWatch(): void {
    throw new TypeError(`watch() tells of writes to Redis or Valkey, and this is ${this.name}`)
  }

  examine({ limitMs }: ExaminationOrder): Promise<AnyExamination> {
    return this.#store.examine(limitMs)
  }

  /** What is still held ends by itself: others must not enter under work that goes on. */
  async close(): Promise<void> {
    this.#leaving = true
    this.#claims.minHolds.warnOfExit()
    if (this.#claims.isEmpty) await this.#sessions.close()
    else if (!this.connected) this.#giveUpLater()
  }

  /** Without a connection for so long, what is held cannot be ended before its session is. */
  #giveUpLater(): void {
    const giveUp = (): void => {
      if (!this.connected) void this.#sessions.close()
    }
    this.#clock.setTimer(giveUp, this.trustMs, false)
  }

  async #execute(operation: Operation, delivery: Delivery): Promise<unknown> {
    switch (operation.op) {
      case 'presence.tell':
      case 'presence.ask':
      case 'presence.end':
        return this.#presence(operation, delivery)
      case 'server.identify': {
        const id = await (await this.#sessions.ready(delivery)).identify()
        return { runId: id, dataId: id }
      }
      case 'latch.set':
      case 'latch.countDown':
      case 'latch.cancel':
      case 'latch.delete':
      case 'latch.inspect':
        return applyToLatch(operation, delivery, this.#parts.numbers)
      // This deletes a permit semaphore, since the engine has no other kind.
      case 'semaphore.delete':
        return deleteTotal(this.#parts.numbers, operation, delivery)
      // What was deleted has given nobody anything that could be taken back.
      case 'semaphore.end':
        return { outcome: 'marked' }
      // Only semaphores reserve. The waiters of a lock already have places in its queue.
      case 'reservation.set':
        return this.#reservations.set(operation, delivery)
      case 'survey.look':
        return this.#parts.view.survey(operation.name, delivery)
      default: {
        // The compiler cannot see that handler and reply belong to this operation; the table pairs them.
        const handler = BY_NAME[operation.op] as Handler<Operation> | undefined
        if (handler !== undefined) return handler(operation, delivery, this.#parts)
        const why = `${operation.op} is not offered on ${this.name}`
        throw new EngineError(why, { kind: 'refused', outcome: 'not-applied' })
      }
    }
  }

  async #presence(operation: PresenceOperation, delivery: Delivery): Promise<ReplyOf<PresenceOperation>> {
    const session = await this.#sessions.ready(delivery)
    switch (operation.op) {
      case 'presence.tell':
        await session.tell(operation.client, operation.card)
        return { outcome: 'told' }
      case 'presence.ask': {
        const card = await session.cardOf(operation.client)
        return card === undefined ? { outcome: 'unknown' } : { outcome: 'known', card }
      }
      case 'presence.end':
        await session.forget(operation.client)
        return { outcome: 'forgotten' }
    }
  }
}
