import { randomUUID } from 'node:crypto'
import type { Clock, Timer } from '../../../util/clock.js'
import type { Topic } from '../../../engine/engine.js'
import type { PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { NodeSpec, SessionAdapter, PathAllocation, QueueNode } from './adapter.js'

const FAMILIES: Readonly<Record<PlaceKind, Topic['family']>> = {
  lock: 'lock',
  read: 'read-write',
  write: 'read-write',
  permit: 'semaphore',
  reservation: 'semaphore',
}

/** Who wants what. */
export type EntryKey = Omit<NodeSpec, 'id'>

type EntryState = 'new' | 'unknown' | 'waiting' | 'held' | 'ended'

/** Where another claim stands; without a state it is a new one's. */
interface InheritedNode {
  readonly id: string
  readonly node: QueueNode | undefined
  readonly state?: EntryState
}

/** The time that taking a place has proved, and the wall clock when that was sent. */
interface CreateConfirmation {
  readonly confirmedAtMs: number
  readonly wallMs: number
}

/**
 * What one owner of this process has, or wants, in one line.
 *
 *     new ──entered──▶ waiting ──first, and confirmed──▶ held ──released, or its time is over──▶ ended
 *      ▲ └──no answer──▶ unsure ──found──▲
 *      └────────not found──┘
 */
export class LocalEntry implements NodeSpec {
  readonly name: string
  readonly kind: PlaceKind
  readonly owner: string
  /** The claim's place ends with this session. */
  readonly session: SessionAdapter
  /** The owner's hold count. */
  count = 1
  /** The proof from taking the place. A place that was found again after a lost answer has none. */
  creation: CreateConfirmation | undefined
  /** When a write last proved that the owner holds. */
  confirmedAtMs = 0
  /** When the hold expires; `Infinity` while the owner waits. */
  expiresAtMs: number = Infinity
  /** A release before this time leaves the place closed until then. */
  minHoldUntilMs = 0
  /** When the owner released a place that stays closed. A renewal sent before that does not extend it. */
  expirySetAtMs: number = -Infinity
  /** When the owner first entered the line. */
  enqueuedAtMs = 0
  /** How long the owner had waited when it joined a reader, past waiting writers. */
  overtookAfterMs = 0
  #timer: Timer | undefined
  #allocation: PathAllocation | undefined
  #discarding: Promise<void> | undefined
  #state: EntryState
  #id: string
  #node: QueueNode | undefined
  #watched: { readonly id: string; readonly owner: string; readonly stop: () => void } | undefined
  #tail: Promise<unknown> = Promise.resolve()

  /** `from`: it has the place of another one, which is about to end. */
  constructor({ name, kind, owner }: EntryKey, session: SessionAdapter, from?: InheritedNode) {
    this.name = name
    this.kind = kind
    this.owner = owner
    this.session = session
    this.#state = from?.state ?? 'new'
    this.#id = from?.id ?? this.#newId()
    this.#node = from?.node
  }

  get state(): EntryState {
    return this.#state
  }

  /** The name of its place in the line. */
  get id(): string {
    return this.#id
  }

  get node(): QueueNode | undefined {
    return this.#node
  }

  /** Whether the claim is being ended, and belongs to nobody any more. */
  get isDiscarded(): boolean {
    return this.#discarding !== undefined
  }

  /** Where its waiters listen. */
  get family(): Topic['family'] {
    return FAMILIES[this.kind]
  }

  /** Runs what is asked of this owner after what was asked before: its caller may have given up, but the store is still at it. */
  serialize<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#tail.then(work)
    this.#tail = result.catch(() => undefined)
    return result
  }

  /**
   * Reserves room in the session before a place is created. The room is kept until the claim ends, so it also covers a place
   * whose creation was never confirmed.
   * @throws EngineError if the session has reached its limit
   */
  allocate(): void {
    if (this.#state !== 'ended') this.#allocation ??= this.session.allocate(this)
  }

  /** Moves the reservation from a claim whose place this one takes over. */
  takeAllocation(from: LocalEntry): void {
    this.#allocation = from.#detachAllocation()
  }

  #detachAllocation(): PathAllocation | undefined {
    const allocation = this.#allocation
    this.#allocation = undefined
    return allocation
  }

  /** Sets the claim's place without changing its state. */
  setNode(node: QueueNode | undefined): void {
    this.#node = node
  }

  /** The owner has taken this place by a write sent at `sentAtMs`, and waits in it. */
  markEnqueued(node: QueueNode, confirmation: CreateConfirmation, sentAtMs: number): void {
    this.creation = confirmation
    this.enqueuedAtMs ||= sentAtMs
    this.markWaiting(node)
  }

  /** The owner waits in this place. */
  markWaiting(node: QueueNode): void {
    this.#node = node
    this.#state = 'waiting'
  }

  /** No answer came: it may have a place or none. */
  markUnknown(): void {
    this.#state = 'unknown'
  }

  /** The owner holds until `untilMs`. An existing hold is never shortened. */
  markHeld(expiresAtMs: number): void {
    this.expiresAtMs = this.#state === 'held' ? Math.max(this.expiresAtMs, expiresAtMs) : expiresAtMs
    this.#state = 'held'
    this.unwatch()
  }

  /** A write has proved that the owner holds. */
  setConfirmedAt(atMs: number): void {
    this.confirmedAtMs = atMs
  }

  /** The owner has entered or left a nested hold. */
  setCount(count: number): void {
    this.count = count
  }

  /** The owner passes waiting writers after it has waited so long; 0 if it passes nobody. */
  setOvertookAfter(ms: number): void {
    this.overtookAfterMs = ms
  }

  /** The owner has released, but its place stays closed until `untilMs`. The expiry has to be scheduled anew. */
  setExpiry(expiresAtMs: number, nowMs: number): void {
    this.expiresAtMs = expiresAtMs
    this.expirySetAtMs = nowMs
    this.#timer?.cancel()
  }

  /** When the owner releases, its place is to stay closed until `untilMs`. */
  setMinHoldUntil(untilMs: number): void {
    this.minHoldUntilMs = untilMs
  }

  /** Calls back when the hold expires, however often it is extended before. */
  scheduleExpiry(clock: Clock, onExpiry: () => void): void {
    const check = (): void => {
      if (clock.now() < this.expiresAtMs) this.scheduleExpiry(clock, onExpiry)
      else onExpiry()
    }
    this.#timer = clock.setTimer(check, this.expiresAtMs - clock.now(), false)
  }

  /** Starts `dismiss` on the first call. Later calls share its promise. */
  discardOnce(discard: () => Promise<void>): Promise<void> {
    return (this.#discarding ??= discard())
  }

  /** There is no such place: the next one has another id. */
  reset(): void {
    this.unwatch()
    this.#state = 'new'
    this.#id = this.#newId()
    this.#node = undefined
    this.creation = undefined
  }

  /** The owner of the place that is watched, if it is this one and nothing has happened to it. */
  watchedOwner(node: QueueNode): string | undefined {
    return this.#watched?.id === node.id ? this.#watched.owner : undefined
  }

  /** Watches a place from now on, and no other. `onChange` is told once. */
  async watch(node: QueueNode, onChange: () => void): Promise<string | undefined> {
    this.unwatch()
    const watch = { changed: false }
    const result = await this.session.watch(node, () => {
      watch.changed = true
      if (this.#watched?.id === node.id) this.#watched = undefined
      onChange()
    })
    if (result === undefined) return undefined
    // The change may be reported before the answer arrives.
    if (!watch.changed) this.#watched = { id: node.id, ...result }
    return result.owner
  }

  unwatch(): void {
    this.#watched?.stop()
    this.#watched = undefined
  }

  /** Ends the claim in this process. Nothing is written to the store. */
  end(): void {
    this.#state = 'ended'
    this.#timer?.cancel()
    this.#allocation?.free()
    this.unwatch()
  }

  /** A permit is found by its owner, which is never used for another one. */
  #newId(): string {
    return this.kind === 'permit' ? this.owner : randomUUID()
  }
}
