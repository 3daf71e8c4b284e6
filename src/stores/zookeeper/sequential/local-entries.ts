import { pause, type Clock } from '../../../util/clock.js'
import { warn } from '../../../diagnostics.js'
import { backoffMs } from '../../../util/timeouts.js'
import { EngineError } from '../../../engine/engine.js'
import type { Place, PlaceKind } from '../../../engine/model/sequence-queue.js'
import { Claim, type Claimant } from './local-entry.js'
import { MinHolds } from './min-holds.js'
import type { LineSession, StoredPlace } from './adapter.js'

/** The pause before a place that could not be ended is ended again. */
const PAUSE_MS = 100
/** After a refusal the pause doubles, up to this limit. */
const LONGEST_PAUSE_MS = 2_000

/** The events that {@link Claims} reports to the engine. */
export interface ClaimEvents {
  /** A lock was left, so that its line goes on. */
  onLeft(claim: Claim): void
  /** The last one has ended. */
  onEmpty(): void
}

/** All that this process has and wants in lines, and the times for which it was taken. A store ends places with their session only. */
export class Claims {
  readonly minHolds: MinHolds
  readonly #clock: Clock
  readonly #events: ClaimEvents
  readonly #claims = new Map<string, Claim>()
  /** By name, the claim whose refused deletion was reported. Later attempts on that lock leave nodes too, without a warning each. */
  readonly #reported = new Map<string, Claim>()

  constructor(clock: Clock, events: ClaimEvents) {
    this.minHolds = new MinHolds(clock)
    this.#clock = clock
    this.#events = events
  }

  /** Whether any place is held, or may be. */
  get isEmpty(): boolean {
    return this.#claims.size === 0
  }

  /** What an owner has; undefined: nothing that is still there. */
  find(claimant: Claimant): Claim | undefined {
    return this.#claims.get(keyOf(claimant))
  }

  /** Somebody of this process who reads, and has one of these places; undefined: nobody does. */
  readerOf(name: string, places: readonly Place[]): Claim | undefined {
    for (const claim of this.#claims.values()) {
      const reads = claim.name === name && claim.kind === 'read' && claim.state === 'held'
      if (reads && places.some(({ id }) => id === claim.place?.id)) return claim
    }
    return undefined
  }

  /** What an owner has in this session; made if there is nothing. */
  open(claimant: Claimant, session: LineSession): Claim {
    const found = this.find(claimant)
    const ends = found?.dismissed === true
    if (found?.session === session && !ends) return found
    if (!ends) found?.end()
    const claim = new Claim(claimant, session)
    this.#claims.set(keyOf(claimant), claim)
    return claim
  }

  /**
   * Does something for an owner, in this session, when all that was asked of it before is done. That may have ended what it had: then
   * it begins anew.
   */
  async inTurn<T>(claimant: Claimant, session: LineSession, work: (claim: Claim) => Promise<T>): Promise<T> {
    for (;;) {
      const claim = this.open(claimant, session)
      const done = await claim.inTurn(async () =>
        claim.state === 'ended' ? undefined : { value: await work(claim) },
      )
      if (done !== undefined) return done.value
      // The owner may have something in the next one by now.
      if (session.state === 'over') throw sessionOver()
    }
  }

  /** Ends the place of an owner, who is about to take another one. */
  abandonPlace(claim: Claim): void {
    const left = new Claim(claim, claim.session, claim)
    left.inherit(claim)
    claim.renew()
    void this.dismiss(left)
  }

  /** Another owner of this process has the place from now on. */
  replace(before: Claim, claimant: Claimant): Claim {
    const { id, place, session } = before
    const claim = new Claim(claimant, session, { id, place })
    claim.inherit(before)
    this.#claims.set(keyOf(claim), claim)
    this.forget(before)
    return claim
  }

  /** The owner keeps its place until then, as it has asked for at that time. */
  prolong(claim: Claim, untilMs: number, askedAtMs: number): void {
    if (claim.keptAtMs < askedAtMs) this.hold(claim, untilMs)
  }

  /** Starts or extends a hold after the store has confirmed it. @throws EngineError if the session has ended meanwhile */
  grant(claim: Claim, untilMs: number): void {
    // Replies still arrive after this process has closed the session, and the place is gone by then.
    if (claim.session.state === 'over') throw sessionOver()
    this.hold(claim, untilMs)
  }

  /** The owner has its place until then, unless that is later already. */
  hold(claim: Claim, untilMs: number): void {
    const wasHeld = claim.state === 'held'
    claim.hold(untilMs)
    if (!wasHeld) this.#arm(claim)
  }

  /** The owner has left its place, which stays closed until then. */
  keep(claim: Claim, untilMs: number): void {
    claim.keep(untilMs, this.#clock.now())
    this.#arm(claim)
  }

  /** Nothing is left of it. */
  forget(claim: Claim): void {
    claim.end()
    this.minHolds.delete(claim)
    if (this.#reported.get(claim.name) === claim) this.#reported.delete(claim.name)
    if (this.find(claim) === claim) this.#claims.delete(keyOf(claim))
    if (this.#claims.size === 0) this.#events.onEmpty()
  }

  /** The session is over, and all that was in it. */
  forgetAll(): void {
    this.minHolds.warnOfLoss()
    this.#reported.clear()
    for (const claim of [...this.#claims.values()]) this.forget(claim)
  }

  /** Ends a place, however often that has to be tried, unless its session ends first. Never rejects. */
  dismiss(claim: Claim): Promise<void> {
    return claim.dismissOnce(() => this.#dismiss(claim))
  }

  async #dismiss(claim: Claim): Promise<void> {
    let refusals = 0
    while (claim.state !== 'ended' && claim.session.state !== 'over') {
      let pauseMs = PAUSE_MS
      try {
        await claim.inTurn(() => this.leave(claim))
        return
      } catch (error) {
        if (!(error instanceof EngineError)) throw error
        if (error.kind === 'refused') {
          this.#warnOfRefusal(claim, error)
          pauseMs = backoffMs(refusals++, PAUSE_MS, LONGEST_PAUSE_MS)
          // The end of a session removes its places whatever the permissions. Waiters queue again in the next one.
          if (!this.#holdsAny()) await claim.session.close()
        }
      }
      await pause(this.#clock, pauseMs, false)
    }
  }

  #holdsAny(): boolean {
    for (const { state, dismissed } of this.#claims.values()) if (state === 'held' && !dismissed) return true
    return false
  }

  #warnOfRefusal(claim: Claim, { message }: EngineError): void {
    const { name } = claim
    if (this.#reported.has(name)) return
    this.#reported.set(name, claim)
    warn(
      'HOLDFAST_RELEASE_REFUSED',
      `The node of lock '${name}' cannot be deleted, and blocks the lock: ${message}. ` +
        'Holdfast retries, and removes the node by replacing its session as soon as it holds no other lock',
      name,
    )
  }

  /** Ends a place. False: there was none. To be called in the turn of its owner; rejects with {@link EngineError}. */
  async leave(claim: Claim): Promise<boolean> {
    if (claim.state === 'ended') return false
    if (claim.state === 'unsure') await this.findAgain(claim)
    const isHeld = claim.state === 'held'
    const left = claim.place !== undefined && (await claim.session.leave(claim.place))
    this.forget(claim)
    if (left && isHeld) this.#events.onLeft(claim)
    return left
  }

  /** Finds out what became of a place when no answer came. */
  async findAgain(claim: Claim): Promise<void> {
    const place = (await freshPlaces(claim)).find(({ id }) => id === claim.id)
    if (place === undefined) claim.renew()
    else claim.wait(place)
  }

  #arm(claim: Claim): void {
    claim.scheduleExpiry(this.#clock, () => void this.dismiss(claim))
  }
}

/** The error for an operation whose session ended before it was complete. The next session can serve it. */
export function sessionOver(outcome: EngineError['outcome'] = 'not-applied'): EngineError {
  return new EngineError('The session is over', { kind: 'unavailable', outcome })
}

/** The places of the claim's kind and name, including all that were written before this call. */
async function freshPlaces({ name, kind, session }: Claim): Promise<readonly StoredPlace[]> {
  if (kind === 'permit') return session.permits.all(name)
  if (kind === 'reservation') return (await session.reservations.list(name, { fresh: true })).reservations
  return (await session.look(name, true)).places
}

function keyOf({
  kind,
  owner,
  name,
}: {
  readonly kind: PlaceKind
  readonly owner: string
  readonly name: string
}): string {
  return `${kind} ${owner} ${name}`
}
