import type { Clock } from '../../../util/clock.js'
import { noteProof, noteSending, type Delivery } from '../../../engine/delivery.js'
import { EngineError, givenUp } from '../../../engine/engine.js'
import {
  firstOf,
  isExhausted,
  standingOf,
  type PlaceKind,
  type Standing,
} from '../../../engine/model/sequence-queue.js'
import type { HeldName, QueuedReply, RenewReply, RenewResult } from '../../../engine/operations.js'
import type { LocalEntry, EntryKey } from './local-entry.js'
import type { LocalEntries } from './local-entries.js'
import type { WakeUps } from './wake-ups.js'
import { isWrongType, confirmRenewal, remainingMs, UNKNOWN_TTL_MS, type QueueDependencies } from './shared.js'
import type { QueueSnapshot, SessionAdapter, Confirmation, QueueNode } from './adapter.js'
import type { SessionManager } from './session-manager.js'
import { MIN_OVERTAKE_WAIT_MS, StalledReaders, type OvertakeDecision } from './stalled-readers.js'

/** How a lock is wanted. */
export interface LockRequest extends EntryKey {
  /** 1: a new owner; more: one that has it already. */
  readonly count: number
  readonly leaseMs: number
  /** Stay in the line if it cannot be had at once. */
  readonly waits: boolean
  /** Each grant has a token. */
  readonly tokens: boolean
  /** The caller reads already. */
  readonly reads?: boolean | undefined
}

/** The outcome of an attempt to take a lock. */
export type AcquireResult =
  | { readonly outcome: 'granted'; readonly token: number }
  | QueuedReply
  | { readonly outcome: 'busy'; readonly ttlMs: number; readonly holder: string }
  | { readonly outcome: 'lost' }
  | { readonly outcome: 'foreign' }

/** One try of a caller. */
interface Attempt {
  readonly request: LockRequest
  readonly delivery: Delivery
}

/** The place that a caller waits for, and when to check again without a notification. */
interface Blocked {
  readonly predecessor: QueueNode
  readonly queue: QueueSnapshot
  readonly recheckAfterMs: number
}

/** This part of a hold's time may have passed since its proof: to prove it anew would cost a write, and its caller that time. */
const MAX_CONFIRMATION_AGE_RATIO = 1 / 20
const FOREIGN = { outcome: 'foreign' } as const
const NO_OVERTAKE = { recheckAfterMs: Infinity } as const
const LOST = { outcome: 'lost' } as const
/** The lock cannot be had, and that is all that is known. */
const BUSY_UNKNOWN_HOLDER = { outcome: 'busy', ttlMs: UNKNOWN_TTL_MS, holder: '' } as const

/** Locks that are places in a line: who is first has it. */
export class QueueLocks {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries
  readonly #wakeUps: WakeUps
  readonly #stalledReaders: StalledReaders

  constructor({ clock, sessions, entries, wakeUps }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#entries = entries
    this.#wakeUps = wakeUps
    this.#stalledReaders = new StalledReaders(clock)
  }

  /** Takes a lock, or a place in its line, or looks whether the place that the owner has is the first by now. */
  async acquire(request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const session = await this.#sessions.ready(delivery)
    const { count } = request
    if (count > 1) {
      const held = this.#findHeld(session, request)
      return held === undefined ? LOST : held.serialize(() => this.#reenter(held, request, delivery))
    }
    return this.#entries.serialize(request, session, async (entry) => {
      try {
        return await this.#advance(entry, request, delivery)
      } catch (error) {
        throw this.#handleFailure(entry, error)
      }
    })
  }

  /** Lets a reader in beside an owner that writes, and nobody else. */
  async joinWriter(request: LockRequest, writer: string, delivery: Delivery): Promise<AcquireResult> {
    const session = await this.#sessions.ready(delivery)
    const writerNode = this.#findHeld(session, { name: request.name, kind: 'write', owner: writer })?.node
    if (writerNode === undefined) return BUSY_UNKNOWN_HOLDER
    return this.#entries.serialize(request, session, async (entry) => {
      try {
        if (entry.state === 'unknown') await this.#entries.recoverNode(entry)
        const result = await this.#createBeside(entry, { beside: writerNode, request, delivery })
        if (result === undefined) this.#entries.forget(entry)
        return result ?? BUSY_UNKNOWN_HOLDER
      } catch (error) {
        throw this.#handleFailure(entry, error)
      }
    })
  }

  /** Lowers a hold count, which nobody else knows. */
  lowerCount({ count, ...key }: EntryKey & { readonly count: number }): 'kept' | 'gone' {
    const entry = this.#findHeld(this.#sessions.current, key)
    if (entry === undefined) return 'gone'
    entry.setCount(count)
    return 'kept'
  }

  /** Gives the place of an owner to another one of this process. */
  async pass(
    from: EntryKey,
    to: Omit<LockRequest, 'count' | 'waits'>,
    delivery: Delivery,
  ): Promise<AcquireResult> {
    const session = await this.#sessions.ready(delivery)
    const previous = this.#findHeld(session, from)
    if (previous === undefined) return LOST
    return previous.serialize(async () => {
      const { node } = previous
      const sentAtMs = noteSending(delivery, this.#clock.now())
      const confirmation =
        node && (await session.confirmNode(node, { owner: to.owner, issueToken: to.tokens }))
      // Whoever has waited in a place of its own does not need that any more.
      const waiting = this.#entries.find(to)
      if (confirmation === undefined || node === undefined) return LOST
      if (waiting !== undefined) void this.#entries.discard(waiting)
      const entry = this.#entries.transfer(previous, to)
      return this.#grant(entry, { ...to, ...confirmation, sentAtMs }, delivery)
    })
  }

  /** Ends an owner, at once or after a time. False: it had nothing. */
  async release(key: EntryKey, keepMs: number, delivery: Delivery): Promise<boolean> {
    const entry = this.#entries.find(key)
    if (entry === undefined || entry.session.state === 'ended') return false
    if (entry.state === 'held' && this.#startMinHold(entry, keepMs)) return true
    return entry.serialize(async () => {
      if (entry.state === 'ended') return false
      noteSending(delivery, this.#clock.now())
      try {
        return await this.#entries.deleteNode(entry)
      } catch (error) {
        // The caller may give up, but the place still has to be ended.
        void this.#entries.discard(entry)
        throw error
      }
    })
  }

  /** Makes sure by one write that the owners have their places, and lets them keep these for so long. */
  async renew(
    kind: PlaceKind,
    { holds, ttlMs }: { readonly holds: readonly HeldName[]; readonly ttlMs: number },
    delivery: Delivery,
  ): Promise<RenewReply> {
    const session = await this.#sessions.ready(delivery)
    const entries = holds.map((hold) => this.#findHeld(session, { ...hold, kind }))
    const nodes = entries.flatMap((entry) => entry?.node ?? [])
    if (nodes.length === 0) return { results: holds.map(() => 'gone') }
    const clock = this.#clock
    const { sentAtMs, confirmedAtMs, missing } = await confirmRenewal(session, nodes, { delivery, clock })
    const results = entries.map((entry): RenewResult => {
      if (entry?.node === undefined || missing.has(entry.node)) return 'gone'
      entry.setConfirmedAt(confirmedAtMs)
      this.#entries.extend(entry, Math.max(sentAtMs, confirmedAtMs) + ttlMs, sentAtMs)
      return 'renewed'
    })
    return { results }
  }

  /** Brings a claim on, from wherever it is. */
  async #advance(entry: LocalEntry, request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const { session } = entry
    if (entry.state === 'unknown') await this.#entries.recoverNode(entry)
    let queue: QueueSnapshot | undefined
    for (;;) {
      if (delivery.abandoned) throw givenUp()
      let { node } = entry
      if (node === undefined) {
        entry.allocate()
        const wallMs = this.#clock.wall()
        const sentAtMs = noteSending(delivery, this.#clock.now())
        const created = await session.enqueue(entry)
        node = created.place
        entry.markEnqueued(node, { confirmedAtMs: created.confirmedAtMs, wallMs }, sentAtMs)
        queue = created.line
        const usable = !isWrongType(queue, entry.kind) && !isExhausted(node.number)
        if (!request.tokens && usable && standingOf(queue.nodes, entry.id) === 'first')
          return this.#grant(entry, { ...request, ...created, sentAtMs, token: 0 }, delivery)
      }
      queue ??= await session.listQueue(entry.name)
      if (isWrongType(queue, entry.kind)) {
        await this.#entries.deleteNode(entry)
        return FOREIGN
      }
      const position = isExhausted(node.number)
        ? await this.#discardExhausted(entry, node, queue)
        : standingOf(queue.nodes, entry.id)
      if (position === 'gone') entry.reset()
      else if (position === 'first') {
        const sentAtMs = noteSending(delivery, this.#clock.now())
        const confirmation =
          this.#recentConfirmation(entry, request) ??
          (await session.confirmNode(node, { issueToken: request.tokens }))
        if (confirmation !== undefined)
          return this.#grant(entry, { ...request, ...confirmation, sentAtMs }, delivery)
      } else {
        const decision =
          entry.kind === 'read' ? await this.#decideOvertake(entry, request, queue) : NO_OVERTAKE
        const result = await ('beside' in decision
          ? this.#moveBeside(entry, { ...decision, request, delivery })
          : this.#waitFor(entry, {
              ...decision,
              predecessor: position.behind,
              queue,
              request,
              delivery,
            }))
        if (result !== undefined) return result
        // The reader has ended meanwhile: this one did not pass anybody.
        entry.setOvertookAfter(0)
      }
      queue = undefined
    }
  }

  /**
   * Deletes a place whose number gives no order, and restarts the numbers if the line is empty then. Otherwise the caller waits
   * without a place, so that the line drains.
   */
  async #discardExhausted(
    entry: LocalEntry,
    node: QueueNode,
    queue: QueueSnapshot,
  ): Promise<Standing<QueueNode>> {
    await entry.session.deleteNode(node)
    entry.reset()
    await entry.session.resetSequence(entry.name)
    const others = queue.nodes.filter(({ id }) => id !== node.id)
    // Prefer a regular place. Callers that watched each other's discarded places would keep waking each other.
    const predecessor = firstOf(others.filter(({ number }) => !isExhausted(number))) ?? others[0]
    return predecessor === undefined ? 'gone' : { behind: predecessor }
  }

  /** Gives the proof from taking the place, if it is recent enough. The monotonic clock stands still while the machine sleeps. */
  #recentConfirmation(
    { creation, session }: LocalEntry,
    { tokens, leaseMs }: LockRequest,
  ): (Confirmation & { readonly token: number }) | undefined {
    if (creation === undefined || tokens) return undefined
    const { confirmedAtMs, wallMs } = creation
    const ageMs = Math.max(this.#clock.now() - confirmedAtMs, this.#clock.wall() - wallMs)
    return ageMs < Math.min(session.validityMs, leaseMs) * MAX_CONFIRMATION_AGE_RATIO
      ? { confirmedAtMs, token: 0 }
      : undefined
  }

  /** An attempt was not answered to its end: what is known of its place decides what the caller is told. */
  #handleFailure(entry: LocalEntry, error: unknown): unknown {
    if (!(error instanceof EngineError)) return error
    if (entry.node === undefined && entry.state !== 'unknown') {
      if (error.outcome === 'unknown') entry.markUnknown()
      else this.#entries.forget(entry)
      return error
    }
    const { message, kind, cause } = error
    return new EngineError(message, { kind, outcome: 'unknown', cause })
  }

  /**
   * Whether a reader passes waiting writers to join an active reader, because it runs inside that read or the read may depend on
   * it. Only a writer can admit readers into its write.
   */
  async #decideOvertake(
    entry: LocalEntry,
    { reads }: LockRequest,
    queue: QueueSnapshot,
  ): Promise<OvertakeDecision> {
    const reader = this.#entries.findActiveReader(entry.name, queue.nodes)
    if (reader?.node === undefined) return this.#stalledReaders.check(entry, queue)
    const { node: beside, overtookAfterMs } = reader
    const waitedMs = this.#clock.now() - entry.enqueuedAtMs
    // Twice as long as that reader waited. Otherwise there would always be a reader to join, and writers would starve.
    const tooEarly = reads !== true && waitedMs < Math.max(MIN_OVERTAKE_WAIT_MS, 2 * overtookAfterMs)
    const sharesWithWriter = queue.nodes.some(
      ({ kind, number }) => kind === 'write' && number === beside.number,
    )
    if (tooEarly || sharesWithWriter) return { recheckAfterMs: MIN_OVERTAKE_WAIT_MS }
    entry.setOvertookAfter(reads === true ? overtookAfterMs : waitedMs)
    return { beside }
  }

  /** Leaves the place in the line for one beside a reader; undefined: that has ended meanwhile. */
  async #moveBeside(
    entry: LocalEntry,
    { beside, ...attempt }: Attempt & { readonly beside: QueueNode },
  ): Promise<AcquireResult | undefined> {
    this.#entries.abandonNode(entry)
    return this.#createBeside(entry, { beside, ...attempt })
  }

  /** Watches the place before; undefined: it has ended meanwhile. */
  async #waitFor(
    entry: LocalEntry,
    { predecessor, queue, recheckAfterMs, ...attempt }: Attempt & Blocked,
  ): Promise<AcquireResult | undefined> {
    const { request } = attempt
    const first = firstOf(queue.nodes.filter(({ number }) => !isExhausted(number))) ?? predecessor
    const [holder, owner] = await Promise.all([
      first.id === predecessor.id ? undefined : entry.session.readOwner(first),
      entry.watchedOwner(predecessor) ??
        (request.waits ? this.#watch(entry, predecessor) : entry.session.readOwner(predecessor)),
    ])
    if (owner === undefined) return undefined
    // Parts of one call may come to one lock over several sessions. A writer never joins a reader, as other readers may.
    if (owner === entry.owner && first.id === predecessor.id && predecessor.kind !== 'read')
      return this.#moveBeside(entry, { ...attempt, beside: predecessor })
    const held = this.#entries.find({ name: entry.name, kind: first.kind, owner: holder ?? owner })
    const holderInfo = {
      holder: holder ?? owner,
      ttlMs: held === undefined ? UNKNOWN_TTL_MS : remainingMs(held, this.#clock.now()),
    }
    if (!request.waits) {
      void this.#entries.discard(entry)
      return { outcome: 'busy', ...holderInfo }
    }
    return { outcome: 'queued', untilMs: Infinity, head: owner, headMs: recheckAfterMs, ...holderInfo }
  }

  #watch(entry: LocalEntry, node: QueueNode): Promise<string | undefined> {
    const { family, name, owner } = entry
    return entry.watch(node, () => {
      this.#wakeUps.notify({ family, name, owner })
    })
  }

  /** Takes a place beside a holder, who may have ended: undefined. */
  async #createBeside(
    entry: LocalEntry,
    { beside, request, delivery }: Attempt & { readonly beside: QueueNode },
  ): Promise<AcquireResult | undefined> {
    const { node, session } = entry
    entry.allocate()
    const sentAtMs = noteSending(delivery, this.#clock.now())
    // The place may exist already, if only the answer was lost.
    const created = await (node === undefined
      ? session.createBeside(entry, beside)
      : session
          .confirmNode(node, { issueToken: false })
          .then((confirmation) => confirmation && { ...confirmation, place: node }))
    if (created === undefined) return undefined
    entry.setNode(created.place)
    return this.#grant(entry, { ...request, ...created, sentAtMs, token: 0 }, delivery)
  }

  /** Another hold of an owner needs a write only for a token. Its time is a matter of this process. */
  async #reenter(entry: LocalEntry, request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const { node, session, confirmedAtMs } = entry
    if (node === undefined || entry.state !== 'held') return LOST
    const sentAtMs = noteSending(delivery, this.#clock.now())
    const confirmation = request.tokens
      ? await session.confirmNode(node, { issueToken: true })
      : { confirmedAtMs, token: 0 }
    if (confirmation !== undefined)
      return this.#grant(entry, { ...request, ...confirmation, sentAtMs }, delivery)
    this.#entries.forget(entry)
    return LOST
  }

  #grant(
    entry: LocalEntry,
    grant: Confirmation & {
      readonly leaseMs: number
      readonly sentAtMs: number
      readonly token: number
      readonly count?: number
    },
    delivery: Delivery,
  ): AcquireResult {
    // The place must outlast the holder's deadline, which counts from the proof.
    this.#entries.grant(entry, Math.max(grant.sentAtMs, grant.confirmedAtMs) + grant.leaseMs)
    noteProof(delivery, grant.confirmedAtMs)
    entry.setConfirmedAt(grant.confirmedAtMs)
    entry.setCount(grant.count ?? 1)
    return { outcome: 'granted', token: grant.token }
  }

  /** What an owner holds in this session; undefined: nothing. */
  #findHeld(session: SessionAdapter, key: EntryKey): LocalEntry | undefined {
    const entry = this.#entries.find(key)
    return entry?.session === session && entry.state === 'held' ? entry : undefined
  }

  /** Whether the place of an owner that has left stays closed for a time. A writer with a reader inside leaves that to the reader. */
  #startMinHold(entry: LocalEntry, keepMs: number): boolean {
    const untilMs = Math.max(entry.minHoldUntilMs, this.#clock.now() + keepMs)
    if (untilMs <= this.#clock.now()) return false
    const { name, owner } = entry
    const nestedReader =
      entry.kind === 'write' ? this.#entries.find({ kind: 'read', name, owner }) : undefined
    if (nestedReader?.state === 'held') {
      nestedReader.setMinHoldUntil(untilMs)
      return false
    }
    this.#entries.setExpiry(entry, untilMs)
    this.#entries.minHolds.add(entry)
    return true
  }
}
