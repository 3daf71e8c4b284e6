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
import type { Claim, Claimant } from './local-entry.js'
import type { Claims } from './local-entries.js'
import type { Hints } from './wake-ups.js'
import { isForeign, proveAgain, restOf, UNKNOWN_MS, type LineSetting } from './shared.js'
import type { Line, LineSession, Proven, StoredPlace } from './adapter.js'
import type { Sessions } from './session-manager.js'
import { PATIENCE_MS, StalledReaders, type Passage } from './stalled-readers.js'

/** How a lock is wanted. */
export interface Wanted extends Claimant {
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
export type Taken =
  | { readonly outcome: 'granted'; readonly token: number }
  | QueuedReply
  | { readonly outcome: 'busy'; readonly ttlMs: number; readonly holder: string }
  | { readonly outcome: 'lost' }
  | { readonly outcome: 'foreign' }

/** One try of a caller. */
interface Attempt {
  readonly wanted: Wanted
  readonly delivery: Delivery
}

/** The place that a caller waits for, and when to check again without a notification. */
interface Blocked {
  readonly behind: StoredPlace
  readonly line: Line
  readonly afterMs: number
}

/** This part of a hold's time may have passed since its proof: to prove it anew would cost a write, and its caller that time. */
const YOUNG = 1 / 20
const FOREIGN = { outcome: 'foreign' } as const
const NO_PASSAGE = { afterMs: Infinity } as const
const LOST = { outcome: 'lost' } as const
/** The lock cannot be had, and that is all that is known. */
const NOBODY = { outcome: 'busy', ttlMs: UNKNOWN_MS, holder: '' } as const

/** Locks that are places in a line: who is first has it. */
export class LineLocks {
  readonly #clock: Clock
  readonly #sessions: Sessions
  readonly #claims: Claims
  readonly #hints: Hints
  readonly #stalled: StalledReaders

  constructor({ clock, sessions, claims, hints }: LineSetting) {
    this.#clock = clock
    this.#sessions = sessions
    this.#claims = claims
    this.#hints = hints
    this.#stalled = new StalledReaders(clock)
  }

  /** Takes a lock, or a place in its line, or looks whether the place that the owner has is the first by now. */
  async acquire(wanted: Wanted, delivery: Delivery): Promise<Taken> {
    const session = await this.#sessions.ready(delivery)
    const { count } = wanted
    if (count > 1) {
      const held = this.#heldIn(session, wanted)
      return held === undefined ? LOST : held.inTurn(() => this.#raise(held, wanted, delivery))
    }
    return this.#claims.inTurn(wanted, session, async (claim) => {
      try {
        return await this.#advance(claim, wanted, delivery)
      } catch (error) {
        throw this.#interrupted(claim, error)
      }
    })
  }

  /** Lets a reader in beside an owner that writes, and nobody else. */
  async join(wanted: Wanted, writer: string, delivery: Delivery): Promise<Taken> {
    const session = await this.#sessions.ready(delivery)
    const writing = this.#heldIn(session, { name: wanted.name, kind: 'write', owner: writer })?.place
    if (writing === undefined) return NOBODY
    return this.#claims.inTurn(wanted, session, async (claim) => {
      try {
        if (claim.state === 'unsure') await this.#claims.findAgain(claim)
        const taken = await this.#enterBeside(claim, { beside: writing, wanted, delivery })
        if (taken === undefined) this.#claims.forget(claim)
        return taken ?? NOBODY
      } catch (error) {
        throw this.#interrupted(claim, error)
      }
    })
  }

  /** Lowers a hold count, which nobody else knows. */
  leave({ count, ...claimant }: Claimant & { readonly count: number }): 'kept' | 'gone' {
    const claim = this.#heldIn(this.#sessions.present, claimant)
    if (claim === undefined) return 'gone'
    claim.recount(count)
    return 'kept'
  }

  /** Gives the place of an owner to another one of this process. */
  async pass(from: Claimant, to: Omit<Wanted, 'count' | 'waits'>, delivery: Delivery): Promise<Taken> {
    const session = await this.#sessions.ready(delivery)
    const before = this.#heldIn(session, from)
    if (before === undefined) return LOST
    return before.inTurn(async () => {
      const { place } = before
      const sentAtMs = noteSending(delivery, this.#clock.now())
      const proof = place && (await session.provePlace(place, { owner: to.owner, token: to.tokens }))
      // Whoever has waited in a place of its own does not need that any more.
      const waiting = this.#claims.find(to)
      if (proof === undefined || place === undefined) return LOST
      if (waiting !== undefined) void this.#claims.dismiss(waiting)
      const claim = this.#claims.replace(before, to)
      return this.#grant(claim, { ...to, ...proof, sentAtMs }, delivery)
    })
  }

  /** Ends an owner, at once or after a time. False: it had nothing. */
  async release(claimant: Claimant, keepMs: number, delivery: Delivery): Promise<boolean> {
    const claim = this.#claims.find(claimant)
    if (claim === undefined || claim.session.state === 'over') return false
    if (claim.state === 'held' && this.#keeps(claim, keepMs)) return true
    return claim.inTurn(async () => {
      if (claim.state === 'ended') return false
      noteSending(delivery, this.#clock.now())
      try {
        return await this.#claims.leave(claim)
      } catch (error) {
        // The caller may give up, but the place still has to be ended.
        void this.#claims.dismiss(claim)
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
    const claims = holds.map((hold) => this.#heldIn(session, { ...hold, kind }))
    const places = claims.flatMap((claim) => claim?.place ?? [])
    if (places.length === 0) return { results: holds.map(() => 'gone') }
    const clock = this.#clock
    const { sentAtMs, provenAtMs, gone } = await proveAgain(session, places, { delivery, clock })
    const results = claims.map((claim): RenewResult => {
      if (claim?.place === undefined || gone.has(claim.place)) return 'gone'
      claim.prove(provenAtMs)
      this.#claims.prolong(claim, Math.max(sentAtMs, provenAtMs) + ttlMs, sentAtMs)
      return 'renewed'
    })
    return { results }
  }

  /** Brings a claim on, from wherever it is. */
  async #advance(claim: Claim, wanted: Wanted, delivery: Delivery): Promise<Taken> {
    const { session } = claim
    if (claim.state === 'unsure') await this.#claims.findAgain(claim)
    let line: Line | undefined
    for (;;) {
      if (delivery.abandoned) throw givenUp()
      let { place } = claim
      if (place === undefined) {
        claim.reserve()
        const wallMs = this.#clock.wall()
        const sentAtMs = noteSending(delivery, this.#clock.now())
        const entered = await session.enter(claim)
        place = entered.place
        claim.enter(place, { provenAtMs: entered.provenAtMs, wallMs }, sentAtMs)
        line = entered.line
        const usable = !isForeign(line, claim.kind) && !isExhausted(place.number)
        if (!wanted.tokens && usable && standingOf(line.places, claim.id) === 'first')
          return this.#grant(claim, { ...wanted, ...entered, sentAtMs, token: 0 }, delivery)
      }
      line ??= await session.look(claim.name)
      if (isForeign(line, claim.kind)) {
        await this.#claims.leave(claim)
        return FOREIGN
      }
      const standing = isExhausted(place.number)
        ? await this.#discardExhausted(claim, place, line)
        : standingOf(line.places, claim.id)
      if (standing === 'gone') claim.renew()
      else if (standing === 'first') {
        const sentAtMs = noteSending(delivery, this.#clock.now())
        const proof =
          this.#youngProof(claim, wanted) ?? (await session.provePlace(place, { token: wanted.tokens }))
        if (proof !== undefined) return this.#grant(claim, { ...wanted, ...proof, sentAtMs }, delivery)
      } else {
        const passage = claim.kind === 'read' ? await this.#passage(claim, wanted, line) : NO_PASSAGE
        const taken = await ('beside' in passage
          ? this.#move(claim, { ...passage, wanted, delivery })
          : this.#wait(claim, { ...passage, behind: standing.behind, line, wanted, delivery }))
        if (taken !== undefined) return taken
        // The reader has ended meanwhile: this one did not pass anybody.
        claim.notePatience(0)
      }
      line = undefined
    }
  }

  /**
   * Deletes a place whose number gives no order, and restarts the numbers if the line is empty then. Otherwise the caller waits
   * without a place, so that the line drains.
   */
  async #discardExhausted(claim: Claim, place: StoredPlace, line: Line): Promise<Standing<StoredPlace>> {
    await claim.session.leave(place)
    claim.renew()
    await claim.session.resetSequence(claim.name)
    const others = line.places.filter(({ id }) => id !== place.id)
    // Prefer a regular place. Callers that watched each other's discarded places would keep waking each other.
    const behind = firstOf(others.filter(({ number }) => !isExhausted(number))) ?? others[0]
    return behind === undefined ? 'gone' : { behind }
  }

  /** Gives the proof from taking the place, if it is recent enough. The monotonic clock stands still while the machine sleeps. */
  #youngProof(
    { entry, session }: Claim,
    { tokens, leaseMs }: Wanted,
  ): (Proven & { readonly token: number }) | undefined {
    if (entry === undefined || tokens) return undefined
    const { provenAtMs, wallMs } = entry
    const ageMs = Math.max(this.#clock.now() - provenAtMs, this.#clock.wall() - wallMs)
    return ageMs < Math.min(session.trustMs, leaseMs) * YOUNG ? { provenAtMs, token: 0 } : undefined
  }

  /** An attempt was not answered to its end: what is known of its place decides what the caller is told. */
  #interrupted(claim: Claim, error: unknown): unknown {
    if (!(error instanceof EngineError)) return error
    if (claim.place === undefined && claim.state !== 'unsure') {
      if (error.outcome === 'unknown') claim.doubt()
      else this.#claims.forget(claim)
      return error
    }
    const { message, kind, cause } = error
    return new EngineError(message, { kind, outcome: 'unknown', cause })
  }

  /**
   * Whether a reader passes waiting writers to join an active reader, because it runs inside that read or the read may depend on
   * it. Only a writer can admit readers into its write.
   */
  async #passage(claim: Claim, { reads }: Wanted, line: Line): Promise<Passage> {
    const reader = this.#claims.readerOf(claim.name, line.places)
    if (reader?.place === undefined) return this.#stalled.check(claim, line)
    const { place: beside, patienceMs } = reader
    const waitedMs = this.#clock.now() - claim.sinceMs
    // Twice as long as that reader waited. Otherwise there would always be a reader to join, and writers would starve.
    const early = reads !== true && waitedMs < Math.max(PATIENCE_MS, 2 * patienceMs)
    const inWrite = line.places.some(({ kind, number }) => kind === 'write' && number === beside.number)
    if (early || inWrite) return { afterMs: PATIENCE_MS }
    claim.notePatience(reads === true ? patienceMs : waitedMs)
    return { beside }
  }

  /** Leaves the place in the line for one beside a reader; undefined: that has ended meanwhile. */
  async #move(
    claim: Claim,
    { beside, ...attempt }: Attempt & { readonly beside: StoredPlace },
  ): Promise<Taken | undefined> {
    this.#claims.abandonPlace(claim)
    return this.#enterBeside(claim, { beside, ...attempt })
  }

  /** Watches the place before; undefined: it has ended meanwhile. */
  async #wait(
    claim: Claim,
    { behind, line, afterMs, ...attempt }: Attempt & Blocked,
  ): Promise<Taken | undefined> {
    const { wanted } = attempt
    const first = firstOf(line.places.filter(({ number }) => !isExhausted(number))) ?? behind
    const [holder, owner] = await Promise.all([
      first.id === behind.id ? undefined : claim.session.ownerOf(first),
      claim.watches(behind) ?? (wanted.waits ? this.#watch(claim, behind) : claim.session.ownerOf(behind)),
    ])
    if (owner === undefined) return undefined
    // Parts of one call may come to one lock over several sessions. A writer never joins a reader, as other readers may.
    if (owner === claim.owner && first.id === behind.id && behind.kind !== 'read')
      return this.#move(claim, { ...attempt, beside: behind })
    const held = this.#claims.find({ name: claim.name, kind: first.kind, owner: holder ?? owner })
    const seen = {
      holder: holder ?? owner,
      ttlMs: held === undefined ? UNKNOWN_MS : restOf(held, this.#clock.now()),
    }
    if (!wanted.waits) {
      void this.#claims.dismiss(claim)
      return { outcome: 'busy', ...seen }
    }
    return { outcome: 'queued', untilMs: Infinity, head: owner, headMs: afterMs, ...seen }
  }

  #watch(claim: Claim, place: StoredPlace): Promise<string | undefined> {
    const { family, name, owner } = claim
    return claim.watch(place, () => {
      this.#hints.tell({ family, name, owner })
    })
  }

  /** Takes a place beside a holder, who may have ended: undefined. */
  async #enterBeside(
    claim: Claim,
    { beside, wanted, delivery }: Attempt & { readonly beside: StoredPlace },
  ): Promise<Taken | undefined> {
    const { place, session } = claim
    claim.reserve()
    const sentAtMs = noteSending(delivery, this.#clock.now())
    // The place may exist already, if only the answer was lost.
    const entered = await (place === undefined
      ? session.enterBeside(claim, beside)
      : session.provePlace(place, { token: false }).then((proof) => proof && { ...proof, place }))
    if (entered === undefined) return undefined
    claim.stand(entered.place)
    return this.#grant(claim, { ...wanted, ...entered, sentAtMs, token: 0 }, delivery)
  }

  /** Another hold of an owner needs a write only for a token. Its time is a matter of this process. */
  async #raise(claim: Claim, wanted: Wanted, delivery: Delivery): Promise<Taken> {
    const { place, session, provenAtMs } = claim
    if (place === undefined || claim.state !== 'held') return LOST
    const sentAtMs = noteSending(delivery, this.#clock.now())
    const proof = wanted.tokens ? await session.provePlace(place, { token: true }) : { provenAtMs, token: 0 }
    if (proof !== undefined) return this.#grant(claim, { ...wanted, ...proof, sentAtMs }, delivery)
    this.#claims.forget(claim)
    return LOST
  }

  #grant(
    claim: Claim,
    grant: Proven & {
      readonly leaseMs: number
      readonly sentAtMs: number
      readonly token: number
      readonly count?: number
    },
    delivery: Delivery,
  ): Taken {
    // The place must outlast the holder's deadline, which counts from the proof.
    this.#claims.grant(claim, Math.max(grant.sentAtMs, grant.provenAtMs) + grant.leaseMs)
    noteProof(delivery, grant.provenAtMs)
    claim.prove(grant.provenAtMs)
    claim.recount(grant.count ?? 1)
    return { outcome: 'granted', token: grant.token }
  }

  /** What an owner holds in this session; undefined: nothing. */
  #heldIn(session: LineSession, claimant: Claimant): Claim | undefined {
    const claim = this.#claims.find(claimant)
    return claim?.session === session && claim.state === 'held' ? claim : undefined
  }

  /** Whether the place of an owner that has left stays closed for a time. A writer with a reader inside leaves that to the reader. */
  #keeps(claim: Claim, keepMs: number): boolean {
    const untilMs = Math.max(claim.keepUntilMs, this.#clock.now() + keepMs)
    if (untilMs <= this.#clock.now()) return false
    const { name, owner } = claim
    const inside = claim.kind === 'write' ? this.#claims.find({ kind: 'read', name, owner }) : undefined
    if (inside?.state === 'held') {
      inside.keepAfterRelease(untilMs)
      return false
    }
    this.#claims.keep(claim, untilMs)
    this.#claims.minHolds.add(claim)
    return true
  }
}
