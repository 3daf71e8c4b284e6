import { randomUUID } from 'node:crypto'
import type { Clock, Timer } from '../../../util/clock.js'
import type { Topic } from '../../../engine/engine.js'
import type { PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { Entrant, LineSession, Reservation, StoredPlace } from './adapter.js'

const FAMILIES: Readonly<Record<PlaceKind, Topic['family']>> = {
  lock: 'lock',
  read: 'read-write',
  write: 'read-write',
  permit: 'semaphore',
  reservation: 'semaphore',
}

/** Who wants what. */
export type Claimant = Omit<Entrant, 'id'>

type ClaimState = 'new' | 'unsure' | 'waiting' | 'held' | 'ended'

/** Where another claim stands; without a state it is a new one's. */
interface Standing {
  readonly id: string
  readonly place: StoredPlace | undefined
  readonly state?: ClaimState
}

/** The time that taking a place has proved, and the wall clock when that was sent. */
interface EntryProof {
  readonly provenAtMs: number
  readonly wallMs: number
}

/**
 * What one owner of this process has, or wants, in one line.
 *
 *     new ──entered──▶ waiting ──first, and confirmed──▶ held ──released, or its time is over──▶ ended
 *      ▲ └──no answer──▶ unsure ──found──▲
 *      └────────not found──┘
 */
export class Claim implements Entrant {
  readonly name: string
  readonly kind: PlaceKind
  readonly owner: string
  /** The claim's place ends with this session. */
  readonly session: LineSession
  /** The owner's hold count. */
  count = 1
  /** The proof from taking the place. A place that was found again after a lost answer has none. */
  entry: EntryProof | undefined
  /** When a write last proved that the owner holds. */
  provenAtMs = 0
  /** When the hold expires; `Infinity` while the owner waits. */
  untilMs: number = Infinity
  /** A release before this time leaves the place closed until then. */
  keepUntilMs = 0
  /** When the owner released a place that stays closed. A renewal sent before that does not extend it. */
  keptAtMs: number = -Infinity
  /** When the owner first entered the line. */
  sinceMs = 0
  /** How long the owner had waited when it joined a reader, past waiting writers. */
  patienceMs = 0
  #timer: Timer | undefined
  #reservation: Reservation | undefined
  #dismissal: Promise<void> | undefined
  #state: ClaimState
  #id: string
  #place: StoredPlace | undefined
  #watched: { readonly id: string; readonly owner: string; readonly stop: () => void } | undefined
  #tail: Promise<unknown> = Promise.resolve()

  /** `from`: it has the place of another one, which is about to end. */
  constructor({ name, kind, owner }: Claimant, session: LineSession, from?: Standing) {
    this.name = name
    this.kind = kind
    this.owner = owner
    this.session = session
    this.#state = from?.state ?? 'new'
    this.#id = from?.id ?? this.#newId()
    this.#place = from?.place
  }

  get state(): ClaimState {
    return this.#state
  }

  /** The name of its place in the line. */
  get id(): string {
    return this.#id
  }

  get place(): StoredPlace | undefined {
    return this.#place
  }

  /** Whether the claim is being ended, and belongs to nobody any more. */
  get dismissed(): boolean {
    return this.#dismissal !== undefined
  }

  /** Where its waiters listen. */
  get family(): Topic['family'] {
    return FAMILIES[this.kind]
  }

  /** Runs what is asked of this owner after what was asked before: its caller may have given up, but the store is still at it. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#tail.then(work)
    this.#tail = result.catch(() => undefined)
    return result
  }

  /**
   * Reserves room in the session before a place is created. The room is kept until the claim ends, so it also covers a place
   * whose creation was never confirmed.
   * @throws EngineError if the session has reached its limit
   */
  reserve(): void {
    if (this.#state !== 'ended') this.#reservation ??= this.session.reserve(this)
  }

  /** Moves the reservation from a claim whose place this one takes over. */
  inherit(from: Claim): void {
    this.#reservation = from.#surrender()
  }

  #surrender(): Reservation | undefined {
    const reservation = this.#reservation
    this.#reservation = undefined
    return reservation
  }

  /** Sets the claim's place without changing its state. */
  stand(place: StoredPlace | undefined): void {
    this.#place = place
  }

  /** The owner has taken this place by a write sent at `sentAtMs`, and waits in it. */
  enter(place: StoredPlace, proof: EntryProof, sentAtMs: number): void {
    this.entry = proof
    this.sinceMs ||= sentAtMs
    this.wait(place)
  }

  /** The owner waits in this place. */
  wait(place: StoredPlace): void {
    this.#place = place
    this.#state = 'waiting'
  }

  /** No answer came: it may have a place or none. */
  doubt(): void {
    this.#state = 'unsure'
  }

  /** The owner holds until `untilMs`. An existing hold is never shortened. */
  hold(untilMs: number): void {
    this.untilMs = this.#state === 'held' ? Math.max(this.untilMs, untilMs) : untilMs
    this.#state = 'held'
    this.unwatch()
  }

  /** A write has proved that the owner holds. */
  prove(atMs: number): void {
    this.provenAtMs = atMs
  }

  /** The owner has entered or left a nested hold. */
  recount(count: number): void {
    this.count = count
  }

  /** The owner passes waiting writers after it has waited so long; 0 if it passes nobody. */
  notePatience(ms: number): void {
    this.patienceMs = ms
  }

  /** The owner has released, but its place stays closed until `untilMs`. The expiry has to be scheduled anew. */
  keep(untilMs: number, nowMs: number): void {
    this.untilMs = untilMs
    this.keptAtMs = nowMs
    this.#timer?.cancel()
  }

  /** When the owner releases, its place is to stay closed until `untilMs`. */
  keepAfterRelease(untilMs: number): void {
    this.keepUntilMs = untilMs
  }

  /** Calls back when the hold expires, however often it is extended before. */
  scheduleExpiry(clock: Clock, onExpiry: () => void): void {
    const check = (): void => {
      if (clock.now() < this.untilMs) this.scheduleExpiry(clock, onExpiry)
      else onExpiry()
    }
    this.#timer = clock.setTimer(check, this.untilMs - clock.now(), false)
  }

  /** Starts `dismiss` on the first call. Later calls share its promise. */
  dismissOnce(dismiss: () => Promise<void>): Promise<void> {
    return (this.#dismissal ??= dismiss())
  }

  /** There is no such place: the next one has another id. */
  renew(): void {
    this.unwatch()
    this.#state = 'new'
    this.#id = this.#newId()
    this.#place = undefined
    this.entry = undefined
  }

  /** The owner of the place that is watched, if it is this one and nothing has happened to it. */
  watches(place: StoredPlace): string | undefined {
    return this.#watched?.id === place.id ? this.#watched.owner : undefined
  }

  /** Watches a place from now on, and no other. `onChange` is told once. */
  async watch(place: StoredPlace, onChange: () => void): Promise<string | undefined> {
    this.unwatch()
    const watch = { changed: false }
    const seen = await this.session.watch(place, () => {
      watch.changed = true
      if (this.#watched?.id === place.id) this.#watched = undefined
      onChange()
    })
    if (seen === undefined) return undefined
    // The change may be reported before the answer arrives.
    if (!watch.changed) this.#watched = { id: place.id, ...seen }
    return seen.owner
  }

  unwatch(): void {
    this.#watched?.stop()
    this.#watched = undefined
  }

  /** Ends the claim in this process. Nothing is written to the store. */
  end(): void {
    this.#state = 'ended'
    this.#timer?.cancel()
    this.#reservation?.free()
    this.unwatch()
  }

  /** A permit is found by its owner, which is never used for another one. */
  #newId(): string {
    return this.kind === 'permit' ? this.owner : randomUUID()
  }
}
