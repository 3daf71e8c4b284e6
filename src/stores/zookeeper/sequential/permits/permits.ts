import type { Clock } from '../../../../util/clock.js'
import { noteProof, noteSending, type Delivery } from '../../../../engine/delivery.js'
import { EngineError, givenUp } from '../../../../engine/engine.js'
import { isBefore, isExhausted } from '../../../../engine/model/sequence-queue.js'
import { RESERVED } from '../../../../engine/model/reservation.js'
import type {
  ForeignReply,
  PermitsAcquire,
  PermitsAcquireReply,
  PermitsCountReply,
  PermitsGive,
  PermitsGiveReply,
  PermitsRestReply,
  PermitsUpdate,
  PermitsUpdateReply,
  Renew,
  RenewReply,
  RenewResult,
} from '../../../../engine/operations.js'
import type { Claim, Claimant } from '../local-entry.js'
import type { Claims } from '../local-entries.js'
import type { Hints } from '../wake-ups.js'
import { proveAgain, restOf, type LineSetting } from '../shared.js'
import type { Numbers } from '../counters.js'
import { totalOf } from './totals.js'
import type { Reservations } from './reservations.js'
import type { LineSession, StoredPlace } from '../adapter.js'
import type { Sessions } from '../session-manager.js'

const GONE = { outcome: 'gone' } as const

/**
 * Permits of which many are out at once. Whoever finds room adds its own and looks again: of those that have added too many, the
 * first have them, and the others take theirs back.
 */
export class Permits {
  readonly #clock: Clock
  readonly #sessions: Sessions
  readonly #claims: Claims
  readonly #hints: Hints
  readonly #numbers: Numbers
  readonly #reservations: Reservations

  constructor({ clock, sessions, claims, hints }: LineSetting, numbers: Numbers, reservations: Reservations) {
    this.#clock = clock
    this.#sessions = sessions
    this.#claims = claims
    this.#hints = hints
    this.#numbers = numbers
    this.#reservations = reservations
  }

  async acquire(operation: PermitsAcquire, delivery: Delivery): Promise<PermitsAcquireReply> {
    const { name, owner } = operation
    const session = await this.#sessions.ready(delivery)
    const claimants = owner.split(',').map((id) => ({ name, kind: 'permit', owner: id }) as const)
    return this.#inTurn(claimants, session, async (claims) => {
      try {
        const reply = await this.#take(claims, operation, delivery)
        if (reply.outcome !== 'granted') for (const claim of claims) this.#claims.forget(claim)
        return reply
      } catch (error) {
        throw this.#interrupted(claims, error)
      }
    })
  }

  /** Ends an owner. False: one of its permits was not there any more. */
  async release(name: string, owner: string, delivery: Delivery): Promise<boolean> {
    const claims = this.#claimsOf(name, owner)
    if (claims.length === 0) return false
    noteSending(delivery, this.#clock.now())
    const ends = await Promise.allSettled(
      claims.map((claim) => claim.inTurn(() => this.#claims.leave(claim))),
    )
    const failed = ends.find((end) => end.status === 'rejected')
    if (failed === undefined)
      return (
        claims.length === owner.split(',').length &&
        ends.every((end) => end.status === 'fulfilled' && end.value)
      )
    for (const claim of claims) void this.#claims.dismiss(claim)
    throw failed.reason
  }

  async renew({ holds, ttlMs }: Renew<string>, delivery: Delivery): Promise<RenewReply> {
    const session = await this.#sessions.ready(delivery)
    const all = holds.map(({ name, owner }) => ({
      claims: this.#claimsOf(name, owner).filter((claim) => claim.session === session),
      count: owner.split(',').length,
    }))
    const places = all.flatMap(({ claims }) => claims.flatMap(({ place }) => place ?? []))
    if (places.length === 0) return { results: holds.map(() => 'gone') }
    const clock = this.#clock
    const { sentAtMs, provenAtMs, gone } = await proveAgain(session, places, { delivery, clock })
    const results = all.map(({ claims, count }): RenewResult => {
      const there = claims.filter(({ place, state }) => state === 'held' && place && !gone.has(place))
      if (there.length < count) return 'gone'
      for (const claim of there) this.#claims.prolong(claim, Math.max(sentAtMs, provenAtMs) + ttlMs, sentAtMs)
      return 'renewed'
    })
    return { results }
  }

  /** Ends permits by their ids, whoever has them. */
  async give({ name, ids, all }: PermitsGive, delivery: Delivery): Promise<PermitsGiveReply> {
    const session = await this.#sessions.ready(delivery)
    const out = (await session.permits.all(name)).filter(({ id }) => ids.includes(id))
    if (out.length === 0 && (await this.#isForeign(name, delivery))) return { outcome: 'foreign' }
    if (out.length === 0 || (all && out.length < ids.length)) return { outcome: 'none' }
    noteSending(delivery, this.#clock.now())
    const number = all
      ? (await session.permits.end(out)) && out.length
      : (await Promise.all(out.map((permit) => session.leave(permit)))).filter(Boolean).length
    if (number === false || number === 0) return { outcome: 'none' }
    for (const id of ids) for (const claim of this.#claimsOf(name, id)) this.#claims.forget(claim)
    this.#hints.tell({ family: 'semaphore', name })
    return { outcome: 'released', number }
  }

  /** Only the process that has a permit ends it in time. */
  async update({ name, id, leaseMs }: PermitsUpdate, delivery: Delivery): Promise<PermitsUpdateReply> {
    const [claim] = this.#claimsOf(name, id)
    if (claim !== undefined) {
      this.#claims.keep(claim, this.#clock.now() + leaseMs)
      return { outcome: 'updated' }
    }
    const seen = await this.rest(name, id, delivery)
    if (seen.outcome !== 'held') return seen
    throw new EngineError('only the process that has the permit can change its time', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  }

  async rest(name: string, id: string, delivery: Delivery): Promise<PermitsRestReply> {
    const session = await this.#sessions.ready(delivery)
    const isOut = (await session.permits.all(name)).some((permit) => permit.id === id)
    const [claim] = this.#claimsOf(name, id)
    if (!isOut) return (await this.#isForeign(name, delivery)) ? { outcome: 'foreign' } : GONE
    return { outcome: 'held', ttlMs: claim === undefined ? Infinity : restOf(claim, this.#clock.now()) }
  }

  async count(name: string, delivery: Delivery): Promise<PermitsCountReply> {
    const session = await this.#sessions.ready(delivery)
    const [{ total, hasQueue }, { length: places }] = await Promise.all([
      totalOf(this.#numbers, { name, initial: undefined }, delivery),
      session.permits.all(name),
    ])
    if (total === 'foreign') return { outcome: 'foreign' }
    if (total === undefined) return { outcome: 'uninitialised', acquired: places }
    // Curator's first waiter adds its permit in advance, and waits until the number is within the total.
    const waits = hasQueue && places > total && (await session.reservations.list(name)).others.length > 0
    const acquired = waits ? places - 1 : places
    return { outcome: 'counted', available: total - acquired, acquired }
  }

  /** Does something for several owners when all that was asked of any of them before is done. */
  #inTurn<T>(
    [first, ...others]: readonly Claimant[],
    session: LineSession,
    work: (claims: readonly Claim[]) => Promise<T>,
  ): Promise<T> {
    if (first === undefined) return work([])
    return this.#claims.inTurn(first, session, (claim) =>
      this.#inTurn(others, session, (rest) => work([claim, ...rest])),
    )
  }

  /** An attempt was not answered to its end. Permits that may be there stay so until somebody has looked, however often that fails. */
  #interrupted(claims: readonly Claim[], error: unknown): unknown {
    if (!(error instanceof EngineError)) return error
    const { message, kind, outcome, cause } = error
    const mayBeThere = claims.some(({ place, state }) => place !== undefined || state === 'unsure')
    if (outcome !== 'unknown' && !mayBeThere) {
      for (const claim of claims) this.#claims.forget(claim)
      return error
    }
    for (const claim of claims) claim.doubt()
    return new EngineError(message, { kind, outcome: 'unknown', cause })
  }

  async #take(
    claims: readonly Claim[],
    operation: PermitsAcquire,
    delivery: Delivery,
  ): Promise<PermitsAcquireReply> {
    const { name, total: initial, leaseMs } = operation
    refuseAbandoned(delivery)
    const [{ session }] = claims as readonly [Claim]
    for (const claim of claims) if (claim.state === 'unsure') await this.#claims.findAgain(claim)
    const { total, hasQueue } = await totalOf(this.#numbers, { name, initial }, delivery)
    if (total === 'foreign') return { outcome: 'foreign' } satisfies ForeignReply
    if (total === undefined) return { outcome: 'uninitialised' }
    const watch = this.#hints.watchFor({ family: 'semaphore', name }, 'leases')
    const out = await session.permits.all(name, watch?.onChange)
    if (out.length > 0) watch?.begun()
    const ids = claims.map(({ owner }) => owner)
    const isThere = claims.every(({ place }) => place !== undefined)
    const busy = { outcome: 'busy', total, ttlMs: Infinity } as const
    const room = { spare: total - out.length - ids.length, idle: out.length === 0 }
    if (!isThere && room.spare < 0) return { ...busy, available: total - out.length }
    const admission =
      hasQueue && !isThere ? await this.#reservations.admit(session, operation, room) : undefined
    if (admission === 'reserved') return RESERVED
    // Whoever gave up before this was told that nothing was sent, and undoes nothing.
    refuseAbandoned(delivery)
    for (const claim of claims) claim.reserve()
    const sentAtMs = noteSending(delivery, this.#clock.now())
    const { all, provenAtMs } = isThere
      ? { all: out, ...(await session.prove(out.filter(({ id }) => ids.includes(id)))) }
      : await session.permits.add(name, ids)
    for (const claim of claims) claim.stand(all.find(({ id }) => id === claim.owner))
    const mine = all.filter(({ id }) => ids.includes(id))
    if (mine.length < ids.length || !isWithin(all, mine, total)) {
      await Promise.all(mine.map((permit) => session.leave(permit)))
      return { ...busy, available: total - (all.length - mine.length) }
    }
    for (const claim of claims) this.#claims.grant(claim, Math.max(sentAtMs, provenAtMs) + leaseMs)
    noteProof(delivery, provenAtMs)
    admission?.onGrant()
    return { outcome: 'granted', left: total - all.length, total, ttlMs: Infinity }
  }

  async #isForeign(name: string, delivery: Delivery): Promise<boolean> {
    return (await totalOf(this.#numbers, { name, initial: undefined }, delivery)).total === 'foreign'
  }

  #claimsOf(name: string, owner: string): readonly Claim[] {
    return owner.split(',').flatMap((id) => this.#claims.find({ name, kind: 'permit', owner: id }) ?? [])
  }
}

/** @throws EngineError for what nobody waits for any more */
function refuseAbandoned({ abandoned }: Delivery): void {
  if (abandoned) throw givenUp()
}

/** Whether so many permits are enough for these, and for all that were there before them. */
export function isWithin(all: readonly StoredPlace[], mine: readonly StoredPlace[], total: number): boolean {
  // Without an order, any other permit may be the older one.
  if (mine.some(({ number }) => isExhausted(number))) return all.length <= total
  const last = mine.reduce((one, other) => (isBefore(one.number, other.number) ? other : one))
  return all.filter(({ number }) => !isBefore(last.number, number)).length <= total
}
