import type { Clock } from '../../../../util/clock.js'
import { noteSending, type Delivery } from '../../../../engine/delivery.js'
import { isBefore, Stall } from '../../../../engine/model/sequence-queue.js'
import { isHeldBack, reserve, type Availability } from '../../../../engine/model/reservation.js'
import { FREE, type KeyState } from '../../../../engine/model/state.js'
import type { PermitsAcquire, ReservationReplies, ReservationSet } from '../../../../engine/operations.js'
import type { Claim } from '../local-entry.js'
import type { Claims } from '../local-entries.js'
import type { Hints } from '../wake-ups.js'
import type { LineSetting } from '../shared.js'
import type { LineSession, PermitQueue, StoredReservation } from '../adapter.js'
import type { Sessions } from '../session-manager.js'

type SetReply = ReservationReplies['reservation.set']

const kind = 'reservation'
/** How long other programs' waiters are first blocked if no holder leaves. It doubles each time. */
const FIRST_STALL_MS = 5_000

/** Whether a request may take free permits, and what to do once it has. */
export type Admission = 'reserved' | { readonly onGrant: () => void }

/**
 * The [reservation](../../model/reservation.ts) of a semaphore, stored as a place in the queue that other programs pass
 * through for each permit. It thus holds back their later waiters too, and is served after their earlier ones.
 *
 * Places have no TTL. The owner deletes a reservation that it stops refreshing. If the owner is dead, a caller that is
 * held back deletes it.
 */
export class Reservations {
  readonly #clock: Clock
  readonly #sessions: Sessions
  readonly #claims: Claims
  readonly #hints: Hints
  /** The paths of other processes' reservations that are being checked for expiry. */
  readonly #checked = new Set<string>()
  readonly #stalls = new WeakMap<Claim, { readonly stall: Stall; readonly limitMs: number }>()

  constructor({ clock, sessions, claims, hints }: LineSetting) {
    this.#clock = clock
    this.#sessions = sessions
    this.#claims = claims
    this.#hints = hints
  }

  /** Makes, refreshes or ends a reservation. */
  async set(operation: ReservationSet, delivery: Delivery): Promise<SetReply> {
    const claimant = { name: operation.name, kind, owner: operation.id } as const
    if (operation.ttlMs === 0) {
      const claim = this.#claims.find(claimant)
      if (claim !== undefined) void this.#claims.dismiss(claim)
      return { outcome: 'ended' }
    }
    const session = await this.#sessions.ready(delivery)
    return this.#claims.inTurn(claimant, session, async (claim) => {
      noteSending(delivery, this.#clock.now())
      try {
        return await this.#set(claim, operation)
      } catch (error) {
        void this.#claims.dismiss(claim)
        throw error
      }
    })
  }

  /** Decides whether a request for which there is room must leave it to a longer waiter. */
  async admit(session: LineSession, request: PermitsAcquire, room: Availability): Promise<Admission> {
    const { name } = request
    const watch = this.#hints.watchFor({ family: 'semaphore', name }, 'queue')
    const queue = await session.reservations.list(name, { onChange: watch?.onChange })
    if (queue.reservations.length + queue.others.length > 0) watch?.begun()
    const current = await this.#current(session, name, queue)
    if (isHeldBack(stateOf(current), request, room)) return 'reserved'
    const onGrant = (): void => {
      // The next local waiter inherits the reservation, but must queue behind other programs' waiters.
      // A smaller request that reports the same wait has only overtaken the waiter.
      const served =
        current !== undefined &&
        (request.waitedMs ?? 0) >= current.waitedMs &&
        request.owner.split(',').length >= current.permits
      const claim = served && queue.others.length > 0 && this.#claims.find({ name, kind, owner: current.id })
      if (claim) void this.#claims.dismiss(claim)
    }
    return { onGrant }
  }

  async #set(claim: Claim, operation: ReservationSet): Promise<SetReply> {
    const { session, name } = claim
    const queue = await session.reservations.list(name)
    const current = await this.#current(session, name, queue)
    const { reply } = reserve(stateOf(current), operation, 0)
    if (reply.outcome === 'theirs') {
      await this.#claims.leave(claim)
      return reply
    }
    if (current !== undefined && current.id !== operation.id) await session.leave(current.place)
    if (claim.place !== undefined) {
      const kept =
        !(await this.#givesWay(claim, queue)) && (await session.reservations.update(claim.place, operation))
      if (!kept) this.#claims.abandonPlace(claim)
    }
    if (claim.place === undefined) {
      claim.reserve()
      claim.doubt()
      claim.stand(await session.reservations.create(claim, operation))
    }
    this.#claims.grant(claim, this.#clock.now() + operation.ttlMs)
    return reply
  }

  /** Whether to move to the end of the queue, because the holders may depend on another program's waiter behind us. */
  async #givesWay(claim: Claim, { others }: PermitQueue): Promise<boolean> {
    const { place, session, name } = claim
    if (place === undefined || !others.some(({ number }) => isBefore(place.number, number))) return false
    const { stall, limitMs } = this.#stalls.get(claim) ?? { stall: new Stall(), limitMs: FIRST_STALL_MS }
    const stalled = stall.observe(await session.permits.all(name), this.#clock.now()) >= limitMs
    this.#stalls.set(claim, stalled ? { stall: new Stall(), limitMs: 2 * limitMs } : { stall, limitMs })
    return stalled
  }

  /** The reservation in force. If several were created at once, the first one counts. */
  async #current(
    session: LineSession,
    name: string,
    { reservations: [first] }: PermitQueue,
  ): Promise<StoredReservation | undefined> {
    const current = first && (await session.reservations.read(first))
    if (current !== undefined && this.#claims.find({ name, kind, owner: current.id }) === undefined)
      this.#expireLater(session, current)
    return current
  }

  /** Deletes a reservation unless it is refreshed within its TTL. This compares no clocks of different hosts. */
  #expireLater(session: LineSession, reservation: StoredReservation): void {
    const { path } = reservation.place
    if (this.#checked.has(path)) return
    this.#checked.add(path)
    const expire = (): void => {
      this.#checked.delete(path)
      // After a failure, the next caller that is held back starts another check.
      session.reservations.deleteIfUnchanged(reservation).catch(() => undefined)
    }
    this.#clock.setTimer(expire, reservation.ttlMs, false)
  }
}

function stateOf(stored: StoredReservation | undefined): KeyState {
  return stored === undefined ? FREE : { ...FREE, reservation: { ...stored, endMs: Infinity } }
}
