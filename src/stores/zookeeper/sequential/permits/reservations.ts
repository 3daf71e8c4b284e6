import type { Clock } from '../../../../util/clock.ts'
import { recordSend, type Delivery } from '../../../../engine/delivery.ts'
import { isBefore } from '../../../../engine/model/sequence-queue.ts'
import {
  holdBackLimitMs,
  isBlockedByReservation,
  reserve,
  withElapsedWait,
  type Availability,
} from '../../../../engine/model/reservation.ts'
import { FREE, type KeyState } from '../../../../engine/model/state.ts'
import type { PermitsAcquire, ReservationReplies, ReservationSet } from '../../../../engine/operations.ts'
import type { LocalQueueEntry } from '../local-entry.ts'
import type { LocalEntries } from '../local-entries.ts'
import type { WakeUpDispatcher } from '../wake-ups.ts'
import type { QueueDependencies } from '../shared.ts'
import { MIN_HOLD_BACK_MS } from '../stalled-readers.ts'
import type { SessionManager } from '../session-manager.ts'
import type { ZnodeSession } from '../../znodes/session.ts'
import type { PermitQueue, StoredReservation } from '../../znodes/reservations.ts'

type SetReservationReply = ReservationReplies['reservation.set']

const kind = 'reservation'

/** How the current reservation affects one request. */
export interface Admission {
  /** Whether the request must leave the permits to a waiter that has waited longer. */
  readonly isBlocked: (availability: Availability) => boolean
  /** Must be called once the request has its permits. */
  readonly onGrant: () => void
}

/** A request for permits, with the monotonic time at which the engine received it. */
export interface TimedAcquire extends PermitsAcquire {
  readonly startedAtMs: number
}

/**
 * Manages semaphore reservations on ZooKeeper. A reservation sets free permits aside for a waiter that has
 * waited a long time (see `engine/model/reservation.ts`). It is stored as a node in the queue that Apache
 * Curator clients join to acquire a permit. It therefore blocks the Curator clients that arrive later.
 *
 * Nodes have no TTL, so the owner deletes its reservation when it stops refreshing it. If the owner has died,
 * a caller that is blocked by the reservation deletes it.
 */
export class Reservations {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries
  readonly #wakeUps: WakeUpDispatcher
  /** The paths of other processes' reservations that are being checked for expiry. */
  readonly #pathsWithExpiryCheck = new Set<string>()
  /** When each reservation moves behind the Curator clients that it blocks, which may use a larger total. */
  readonly #requeueTimes = new WeakMap<LocalQueueEntry, number>()

  constructor({ clock, sessions, entries, wakeUps }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#entries = entries
    this.#wakeUps = wakeUps
  }

  /** Creates or refreshes a reservation, or ends it if `ttlMs` is 0. */
  async set(operation: ReservationSet, delivery: Delivery): Promise<SetReservationReply> {
    const key = { name: operation.name, kind, owner: operation.id } as const
    if (operation.ttlMs === 0) {
      const entry = this.#entries.find(key)
      if (entry !== undefined) void this.#entries.discard(entry)
      return { outcome: 'ended' }
    }
    const session = await this.#sessions.ready(delivery)
    return this.#entries.serialize(key, session, async (entry) => {
      recordSend(delivery, this.#clock.now())
      try {
        return await this.#storeReservation(entry, operation)
      } catch (error) {
        void this.#entries.discard(entry)
        throw error
      }
    })
  }

  /** Reads the current reservation, and returns how it affects the request. */
  async admissionFor(session: ZnodeSession, operation: TimedAcquire): Promise<Admission> {
    const { name } = operation
    const watch = this.#wakeUps.watchFor({ family: 'semaphore', name }, 'queue')
    const queue = await session.reservations.list(name, { onChange: watch?.onChange })
    if (queue.reservations.length + queue.otherWaiters.length > 0) watch?.markActive()
    const activeReservation = await this.#readActiveReservation(session, name, queue)
    const request = withElapsedWait(operation, this.#clock.now() - operation.startedAtMs)
    const isBlocked = (availability: Availability): boolean =>
      isBlockedByReservation(toKeyState(activeReservation), request, availability)
    const onGrant = (): void => {
      // Delete the reservation once the waiter that made it has its permits. Otherwise the next waiter in
      // this process could reuse its queue position and overtake other clients. The request is assumed to
      // come from that waiter if it has waited at least as long and asks for at least as many permits.
      const fulfilsReservation =
        activeReservation !== undefined &&
        (request.waitedMs ?? 0) >= activeReservation.waitedMs &&
        request.owner.split(',').length >= activeReservation.permits
      const entry =
        fulfilsReservation &&
        queue.otherWaiters.length > 0 &&
        this.#entries.find({ name, kind, owner: activeReservation.id })
      if (entry) void this.#entries.discard(entry)
    }
    return { isBlocked, onGrant }
  }

  async #storeReservation(entry: LocalQueueEntry, operation: ReservationSet): Promise<SetReservationReply> {
    const { session, name } = entry
    const queue = await session.reservations.list(name)
    const activeReservation = await this.#readActiveReservation(session, name, queue)
    const { reply } = reserve(toKeyState(activeReservation), operation, 0)
    if (reply.outcome === 'theirs') {
      await this.#entries.deleteNode(entry)
      return reply
    }
    if (activeReservation !== undefined && activeReservation.id !== operation.id)
      await session.deleteNode(activeReservation.node)
    const { node } = entry
    if (node !== undefined) {
      const mustRequeue =
        this.#clock.now() >= (this.#requeueTimes.get(entry) ?? Infinity) &&
        queue.otherWaiters.some(({ sequence }) => isBefore(node.sequence, sequence))
      if (mustRequeue || !(await session.reservations.update(node, operation)))
        this.#entries.abandonNode(entry)
    }
    if (entry.node === undefined) {
      this.#requeueTimes.set(entry, this.#clock.now() + holdBackLimitMs(operation.waitedMs, MIN_HOLD_BACK_MS))
      entry.allocate()
      entry.markUnknown()
      entry.setNode(await session.reservations.create(entry, operation))
    }
    this.#entries.grant(entry, this.#clock.now() + operation.ttlMs)
    return reply
  }

  /**
   * Reads the reservation that currently applies. If several were created concurrently, only the first one in
   * the queue applies.
   */
  async #readActiveReservation(
    session: ZnodeSession,
    name: string,
    { reservations: [firstNode] }: PermitQueue,
  ): Promise<StoredReservation | undefined> {
    const activeReservation = firstNode && (await session.reservations.read(firstNode))
    if (
      activeReservation !== undefined &&
      this.#entries.find({ name, kind, owner: activeReservation.id }) === undefined
    )
      this.#scheduleExpiryCheck(session, activeReservation)
    return activeReservation
  }

  /**
   * Deletes a reservation unless it is refreshed within its TTL. A local timer avoids comparing the clocks of
   * different hosts.
   */
  #scheduleExpiryCheck(session: ZnodeSession, reservation: StoredReservation): void {
    const { path } = reservation.node
    if (this.#pathsWithExpiryCheck.has(path)) return
    this.#pathsWithExpiryCheck.add(path)
    const deleteIfNotRefreshed = (): void => {
      this.#pathsWithExpiryCheck.delete(path)
      // Ignore a failure. The next caller that this reservation blocks schedules the deletion again.
      session.reservations.deleteIfUnchanged(reservation).catch(() => undefined)
    }
    this.#clock.setTimer(deleteIfNotRefreshed, reservation.ttlMs, false)
  }
}

function toKeyState(storedReservation: StoredReservation | undefined): KeyState {
  return storedReservation === undefined
    ? FREE
    : { ...FREE, reservation: { ...storedReservation, endMs: Infinity } }
}
