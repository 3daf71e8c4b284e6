import type { Clock } from '../../../util/clock.js'
import { recordConfirmingSend, recordSend, type Delivery } from '../../../engine/delivery.js'
import { EngineError, abandonedError } from '../../../engine/engine.js'
import {
  firstEntry,
  isExhausted,
  entryStatus,
  type QueueEntryKind,
  type EntryStatus,
} from '../../../engine/model/sequence-queue.js'
import type { HoldId, QueuedReply, RenewReply, RenewResult } from '../../../engine/operations.js'
import type { LocalEntry, EntryKey } from './local-entry.js'
import type { LocalEntries } from './local-entries.js'
import type { WakeUps } from './wake-ups.js'
import { isWrongType, confirmRenewal, remainingMs, UNKNOWN_TTL_MS, type QueueDependencies } from './shared.js'
import type { QueueSnapshot, SessionAdapter, Confirmation, QueueNode } from './adapter.js'
import type { SessionManager } from './session-manager.js'
import { MIN_OVERTAKE_WAIT_MS, StalledReaders, type OvertakeDecision } from './stalled-readers.js'

/** The parameters of an attempt to acquire a lock. */
export interface LockRequest extends EntryKey {
  /** The hold count after this acquisition. Above 1, the owner re-enters. */
  readonly count: number
  readonly leaseMs: number
  /** Whether to stay in the queue if the lock is busy. */
  readonly waits: boolean
  /** Whether the grant needs a fencing token. */
  readonly tokens: boolean
  /** True if the caller already holds the read lock, and so must not wait behind a writer. */
  readonly reads?: boolean | undefined
}

/** The outcome of an attempt to take a lock. */
export type AcquireResult =
  | { readonly outcome: 'granted'; readonly token: number }
  | QueuedReply
  | { readonly outcome: 'busy'; readonly ttlMs: number; readonly holder: string }
  | { readonly outcome: 'lost' }
  | { readonly outcome: 'foreign' }

/** A lock request, and the `Delivery` that tracks when it was sent and whether its caller gave up. */
interface Attempt {
  readonly request: LockRequest
  readonly delivery: Delivery
}

/**
 * Describes a waiter that cannot get the lock yet: the node ahead of it, the queue, and the delay after which
 * it checks again even if no watch fires.
 */
interface BlockedWaiter {
  readonly predecessor: QueueNode
  readonly queue: QueueSnapshot
  readonly recheckAfterMs: number
}

/**
 * Granting a lock needs a recent write that proves that the session is alive. The write that created the
 * waiter's node is recent enough if its age is below this fraction of both the lease and `validityMs`.
 */
const MAX_CONFIRMATION_AGE_RATIO = 1 / 20
const WRONG_TYPE_REPLY = { outcome: 'foreign' } as const
const NO_OVERTAKE = { recheckAfterMs: Infinity } as const
const LOST_REPLY = { outcome: 'lost' } as const
const BUSY_UNKNOWN_HOLDER = { outcome: 'busy', ttlMs: UNKNOWN_TTL_MS, holder: '' } as const

/**
 * ZooKeeper's lock recipe: create an ephemeral sequential node, then watch its predecessor until no earlier
 * node conflicts. No call blocks: a waiter gets `queued`, and calls `acquire` again when it is woken.
 */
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

  /** Joins the queue, or rechecks the owner's existing node, and grants the lock if that node is first. */
  async acquire(request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const session = await this.#sessions.ready(delivery)
    const { count } = request
    if (count > 1) {
      const heldEntry = this.#findHeld(session, request)
      return heldEntry === undefined
        ? LOST_REPLY
        : heldEntry.serialize(() => this.#reenter(heldEntry, request, delivery))
    }
    return this.#entries.serialize(request, session, async (entry) => {
      try {
        return await this.#acquireOrWait(entry, request, delivery)
      } catch (error) {
        throw this.#handleFailure(entry, error)
      }
    })
  }

  /**
   * Grants the read lock to a caller that holds the write lock as `writer`. The read node shares the write
   * node's sequence number.
   */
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

  /** Lowers the hold count. It is kept only in this process, so nothing is sent. */
  lowerCount({ count, ...key }: EntryKey & { readonly count: number }): 'kept' | 'gone' {
    const entry = this.#findHeld(this.#sessions.current, key)
    if (entry === undefined) return 'gone'
    entry.setCount(count)
    return 'kept'
  }

  /** Hands a held node to another owner in this process by rewriting its data. */
  async pass(
    from: EntryKey,
    to: Omit<LockRequest, 'count' | 'waits'>,
    delivery: Delivery,
  ): Promise<AcquireResult> {
    const session = await this.#sessions.ready(delivery)
    const previousEntry = this.#findHeld(session, from)
    if (previousEntry === undefined) return LOST_REPLY
    return previousEntry.serialize(async () => {
      const { node } = previousEntry
      const sentAtMs = recordSend(delivery, this.#clock.now())
      const confirmation =
        node && (await session.confirmNode(node, { owner: to.owner, issueToken: to.tokens }))
      // The new owner's own queue node, if it has one, is no longer needed.
      const waitingEntry = this.#entries.find(to)
      if (confirmation === undefined || node === undefined) return LOST_REPLY
      if (waitingEntry !== undefined) void this.#entries.discard(waitingEntry)
      const entry = this.#entries.transfer(previousEntry, to)
      return this.#grant(entry, { ...to, ...confirmation, sentAtMs }, delivery)
    })
  }

  /**
   * Deletes the owner's node, or keeps it for `keepMs` if that is positive. Returns false if the owner had no
   * node.
   */
  async release(key: EntryKey, keepMs: number, delivery: Delivery): Promise<boolean> {
    const entry = this.#entries.find(key)
    if (entry === undefined || entry.session.state === 'ended') return false
    if (entry.state === 'held' && this.#startMinHold(entry, keepMs)) return true
    return entry.serialize(async () => {
      if (entry.state === 'ended') return false
      recordSend(delivery, this.#clock.now())
      try {
        return await this.#entries.deleteNode(entry)
      } catch (error) {
        // Keep retrying in the background, even if the caller gives up.
        void this.#entries.discard(entry)
        throw error
      }
    })
  }

  /** Confirms in one transaction that the holders' nodes exist, and extends their leases to `ttlMs`. */
  async renew(
    kind: QueueEntryKind,
    { holds, ttlMs }: { readonly holds: readonly HoldId[]; readonly ttlMs: number },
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

  /** Runs the recipe from the entry's current state until the lock is granted or the caller has to wait. */
  async #acquireOrWait(entry: LocalEntry, request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const { session } = entry
    if (entry.state === 'unknown') await this.#entries.recoverNode(entry)
    let queue: QueueSnapshot | undefined
    for (;;) {
      if (delivery.abandoned) throw abandonedError()
      let { node } = entry
      if (node === undefined) {
        entry.allocate()
        const wallMs = this.#clock.wall()
        const sentAtMs = recordSend(delivery, this.#clock.now())
        const created = await session.enqueue(entry)
        node = created.node
        entry.markEnqueued(node, { confirmedAtMs: created.confirmedAtMs, wallMs }, sentAtMs)
        queue = created.queue
        const isUsable = !isWrongType(queue, entry.kind) && !isExhausted(node.sequence)
        if (!request.tokens && isUsable && entryStatus(queue.nodes, entry.id) === 'first')
          return this.#grant(entry, { ...request, ...created, sentAtMs, token: 0 }, delivery)
      }
      queue ??= await session.listQueue(entry.name)
      if (isWrongType(queue, entry.kind)) {
        await this.#entries.deleteNode(entry)
        return WRONG_TYPE_REPLY
      }
      const position = isExhausted(node.sequence)
        ? await this.#discardOverflowedNode(entry, node, queue)
        : entryStatus(queue.nodes, entry.id)
      if (position === 'gone') entry.reset()
      else if (position === 'first') {
        const sentAtMs = recordSend(delivery, this.#clock.now())
        const confirmation =
          this.#recentConfirmation(entry, request) ??
          (await session.confirmNode(node, { issueToken: request.tokens }))
        if (confirmation !== undefined)
          return this.#grant(entry, { ...request, ...confirmation, sentAtMs }, delivery)
      } else {
        const decision =
          entry.kind === 'read' ? await this.#decideOvertake(entry, request, queue) : NO_OVERTAKE
        const result = await ('beside' in decision
          ? this.#moveToHolderPosition(entry, { ...decision, request, delivery })
          : this.#waitFor(entry, {
              ...decision,
              predecessor: position.behind,
              queue,
              request,
              delivery,
            }))
        if (result !== undefined) return result
        // The predecessor or the reader to join was deleted meanwhile, so no writer was overtaken.
        entry.setOvertookAfter(0)
      }
      queue = undefined
    }
  }

  /**
   * Handles a node that was created after ZooKeeper's sequence counter overflowed. Deletes the node, and
   * resets the counter if the queue is empty. If the queue is not empty, the caller waits outside it until it
   * is.
   */
  async #discardOverflowedNode(
    entry: LocalEntry,
    node: QueueNode,
    queue: QueueSnapshot,
  ): Promise<EntryStatus<QueueNode>> {
    await entry.session.deleteNode(node)
    entry.reset()
    await entry.session.resetSequence(entry.name)
    const otherNodes = queue.nodes.filter(({ id }) => id !== node.id)
    // Watch a node from before the overflow if there is one. Newer nodes are deleted at once, so callers that
    // watched them would wake each other endlessly.
    const predecessor =
      firstEntry(otherNodes.filter(({ sequence }) => !isExhausted(sequence))) ?? otherNodes[0]
    return predecessor === undefined ? 'gone' : { behind: predecessor }
  }

  /**
   * Returns the write that created the node as proof that the session is alive, if that write is recent
   * enough. This saves a second write. The age is also checked on the wall clock, because the monotonic clock
   * stops while the machine sleeps.
   */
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

  /**
   * Updates the entry after a failed attempt, and returns the error to throw. The error's outcome is `unknown` if a
   * node may exist, so that the caller cleans up.
   */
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
   * Decides whether a queued reader may overtake the waiting writers and share the lock with an active
   * reader. Overtaking prevents a deadlock when the active reader is itself waiting for the queued reader. It
   * is not allowed if the active reader also holds the write lock.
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
    // Before overtaking, wait twice as long as the active reader waited before it overtook. Without this
    // growing delay, readers could keep overtaking and writers would starve.
    const isTooEarly = reads !== true && waitedMs < Math.max(MIN_OVERTAKE_WAIT_MS, 2 * overtookAfterMs)
    const sharesWithWriter = queue.nodes.some(
      ({ kind, sequence }) => kind === 'write' && sequence === beside.sequence,
    )
    if (isTooEarly || sharesWithWriter) return { recheckAfterMs: MIN_OVERTAKE_WAIT_MS }
    entry.setOvertookAfter(reads === true ? overtookAfterMs : waitedMs)
    return { beside }
  }

  /**
   * Replaces the entry's node with one that shares a holder's sequence number. Returns undefined if that
   * holder is gone.
   */
  async #moveToHolderPosition(
    entry: LocalEntry,
    { beside, ...attempt }: Attempt & { readonly beside: QueueNode },
  ): Promise<AcquireResult | undefined> {
    this.#entries.abandonNode(entry)
    return this.#createBeside(entry, { beside, ...attempt })
  }

  /**
   * Watches the predecessor, or leaves the queue if the caller does not wait. Returns undefined if the
   * predecessor is gone.
   */
  async #waitFor(
    entry: LocalEntry,
    { predecessor, queue, recheckAfterMs, ...attempt }: Attempt & BlockedWaiter,
  ): Promise<AcquireResult | undefined> {
    const { request } = attempt
    const firstNode = firstEntry(queue.nodes.filter(({ sequence }) => !isExhausted(sequence))) ?? predecessor
    const [holder, owner] = await Promise.all([
      firstNode.id === predecessor.id ? undefined : entry.session.readOwner(firstNode),
      entry.watchedOwner(predecessor) ??
        (request.waits ? this.#watch(entry, predecessor) : entry.session.readOwner(predecessor)),
    ])
    if (owner === undefined) return undefined
    // The holder may be this same owner in another session, if one call reaches the lock through several
    // instances. Share the holder's position instead of waiting forever. Read nodes are excluded, because
    // other readers may hold the lock too.
    if (owner === entry.owner && firstNode.id === predecessor.id && predecessor.kind !== 'read')
      return this.#moveToHolderPosition(entry, { ...attempt, beside: predecessor })
    const heldEntry = this.#entries.find({ name: entry.name, kind: firstNode.kind, owner: holder ?? owner })
    const holderInfo = {
      holder: holder ?? owner,
      ttlMs: heldEntry === undefined ? UNKNOWN_TTL_MS : remainingMs(heldEntry, this.#clock.now()),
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

  /**
   * Grants the lock with a node that shares the sequence number of `beside`. Returns undefined if `beside` is
   * gone.
   */
  async #createBeside(
    entry: LocalEntry,
    { beside, request, delivery }: Attempt & { readonly beside: QueueNode },
  ): Promise<AcquireResult | undefined> {
    const { node, session } = entry
    entry.allocate()
    const sentAtMs = recordSend(delivery, this.#clock.now())
    // If the entry already has a node, an earlier attempt created it but lost the reply. Verify that node
    // instead of creating another.
    const created = await (node === undefined
      ? session.createBeside(entry, beside)
      : session
          .confirmNode(node, { issueToken: false })
          .then((confirmation) => confirmation && { ...confirmation, node }))
    if (created === undefined) return undefined
    entry.setNode(created.node)
    return this.#grant(entry, { ...request, ...created, sentAtMs, token: 0 }, delivery)
  }

  /**
   * Re-enters a held lock. Sends a write only if a fencing token is needed, because the count and the expiry are kept
   * in this process.
   */
  async #reenter(entry: LocalEntry, request: LockRequest, delivery: Delivery): Promise<AcquireResult> {
    const { node, session, confirmedAtMs } = entry
    if (node === undefined || entry.state !== 'held') return LOST_REPLY
    const sentAtMs = recordSend(delivery, this.#clock.now())
    const confirmation = request.tokens
      ? await session.confirmNode(node, { issueToken: true })
      : { confirmedAtMs, token: 0 }
    if (confirmation !== undefined)
      return this.#grant(entry, { ...request, ...confirmation, sentAtMs }, delivery)
    this.#entries.forget(entry)
    return LOST_REPLY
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
    // Keep the node for at least as long as the holder trusts its lease. The holder measures the lease from
    // `confirmedAtMs`.
    this.#entries.grant(entry, Math.max(grant.sentAtMs, grant.confirmedAtMs) + grant.leaseMs)
    recordConfirmingSend(delivery, grant.confirmedAtMs)
    entry.setConfirmedAt(grant.confirmedAtMs)
    entry.setCount(grant.count ?? 1)
    return { outcome: 'granted', token: grant.token }
  }

  #findHeld(session: SessionAdapter, key: EntryKey): LocalEntry | undefined {
    const entry = this.#entries.find(key)
    return entry?.session === session && entry.state === 'held' ? entry : undefined
  }

  /**
   * Keeps a released node for the rest of its `minHold`, and returns whether it did. If a writer has a nested read
   * hold, the remaining time is applied to the read node instead.
   */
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
