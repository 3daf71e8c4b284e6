import type { Clock } from '../../../../util/clock.js'
import { recordSend, type Delivery } from '../../../../engine/delivery.js'
import { isBefore, HolderStallTimer } from '../../../../engine/model/sequence-queue.js'
import { isHeldBack, reserve, type Availability } from '../../../../engine/model/reservation.js'
import { FREE, type KeyState } from '../../../../engine/model/state.js'
import type { PermitsAcquire, ReservationReplies, ReservationSet } from '../../../../engine/operations.js'
import type { LocalEntry } from '../local-entry.js'
import type { LocalEntries } from '../local-entries.js'
import type { WakeUps } from '../wake-ups.js'
import type { QueueDependencies } from '../shared.js'
import type { SessionAdapter, PermitQueue, StoredReservation } from '../adapter.js'
import type { SessionManager } from '../session-manager.js'

type SetReply = ReservationReplies['reservation.set']

const kind = 'reservation'
/**
 * How long other clients' waiters are blocked at first if no holder releases. The time doubles with each
 * requeue.
 */
const FIRST_STALL_MS = 5_000

/**
 * `reserved` if a request must leave the free permits to a longer waiter; otherwise a callback to run after
 * the grant.
 */
export type Admission = 'reserved' | { readonly onGrant: () => void }

/**
 * Stores a semaphore's reservation (see `engine/model/reservation.ts`) as a node in the queue that Curator
 * passes through for each permit. It therefore also holds back Curator's later waiters, and is served after
 * its earlier ones.
 *
 * Nodes have no TTL. The owner deletes a reservation that it stops refreshing. If the owner is dead, a caller
 * that is held back deletes it.
 */
export class Reservations {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries
  readonly #wakeUps: WakeUps
  /** The paths of other processes' reservations that are being checked for expiry. */
  readonly #expiring = new Set<string>()
  readonly #stalls = new WeakMap<LocalEntry, { readonly stall: HolderStallTimer; readonly limitMs: number }>()

  constructor({ clock, sessions, entries, wakeUps }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#entries = entries
    this.#wakeUps = wakeUps
  }

  /** Creates or refreshes a reservation, or ends it if `ttlMs` is 0. */
  async set(operation: ReservationSet, delivery: Delivery): Promise<SetReply> {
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
        return await this.#set(entry, operation)
      } catch (error) {
        void this.#entries.discard(entry)
        throw error
      }
    })
  }

  /** Decides whether a request that fits the free permits must leave them to a longer waiter. */
  async admit(
    session: SessionAdapter,
    request: PermitsAcquire,
    availability: Availability,
  ): Promise<Admission> {
    const { name } = request
    const watch = this.#wakeUps.watchFor({ family: 'semaphore', name }, 'queue')
    const queue = await session.reservations.list(name, { onChange: watch?.onChange })
    if (queue.reservations.length + queue.otherWaiters.length > 0) watch?.markActive()
    const current = await this.#current(session, name, queue)
    if (isHeldBack(stateOf(current), request, availability)) return 'reserved'
    const onGrant = (): void => {
      // The next local waiter inherits the reservation, but must requeue behind other clients' waiters. A
      // smaller request that reports the same wait has only overtaken the waiter, and does not count as
      // served.
      const served =
        current !== undefined &&
        (request.waitedMs ?? 0) >= current.waitedMs &&
        request.owner.split(',').length >= current.permits
      const entry =
        served && queue.otherWaiters.length > 0 && this.#entries.find({ name, kind, owner: current.id })
      if (entry) void this.#entries.discard(entry)
    }
    return { onGrant }
  }

  async #set(entry: LocalEntry, operation: ReservationSet): Promise<SetReply> {
    const { session, name } = entry
    const queue = await session.reservations.list(name)
    const current = await this.#current(session, name, queue)
    const { reply } = reserve(stateOf(current), operation, 0)
    if (reply.outcome === 'theirs') {
      await this.#entries.deleteNode(entry)
      return reply
    }
    if (current !== undefined && current.id !== operation.id) await session.deleteNode(current.node)
    if (entry.node !== undefined) {
      const kept =
        !(await this.#shouldRequeue(entry, queue)) &&
        (await session.reservations.update(entry.node, operation))
      if (!kept) this.#entries.abandonNode(entry)
    }
    if (entry.node === undefined) {
      entry.allocate()
      entry.markUnknown()
      entry.setNode(await session.reservations.create(entry, operation))
    }
    this.#entries.grant(entry, this.#clock.now() + operation.ttlMs)
    return reply
  }

  /**
   * Whether to move the reservation to the end of the queue, because the holders may depend on another
   * client's waiter behind it.
   */
  async #shouldRequeue(entry: LocalEntry, { otherWaiters }: PermitQueue): Promise<boolean> {
    const { node, session, name } = entry
    if (node === undefined || !otherWaiters.some(({ sequence }) => isBefore(node.sequence, sequence)))
      return false
    const { stall, limitMs } = this.#stalls.get(entry) ?? {
      stall: new HolderStallTimer(),
      limitMs: FIRST_STALL_MS,
    }
    const stalled = stall.observe(await session.permits.list(name), this.#clock.now()) >= limitMs
    this.#stalls.set(
      entry,
      stalled ? { stall: new HolderStallTimer(), limitMs: 2 * limitMs } : { stall, limitMs },
    )
    return stalled
  }

  /** Reads the reservation in force. If several were created concurrently, the first one counts. */
  async #current(
    session: SessionAdapter,
    name: string,
    { reservations: [first] }: PermitQueue,
  ): Promise<StoredReservation | undefined> {
    const current = first && (await session.reservations.read(first))
    if (current !== undefined && this.#entries.find({ name, kind, owner: current.id }) === undefined)
      this.#expireLater(session, current)
    return current
  }

  /**
   * Deletes a reservation unless it is refreshed within its TTL. A local timer avoids comparing the clocks of
   * different hosts.
   */
  #expireLater(session: SessionAdapter, reservation: StoredReservation): void {
    const { path } = reservation.node
    if (this.#expiring.has(path)) return
    this.#expiring.add(path)
    const expire = (): void => {
      this.#expiring.delete(path)
      // After a failure, the next caller that is held back starts another check.
      session.reservations.deleteIfUnchanged(reservation).catch(() => undefined)
    }
    this.#clock.setTimer(expire, reservation.ttlMs, false)
  }
}

function stateOf(stored: StoredReservation | undefined): KeyState {
  return stored === undefined ? FREE : { ...FREE, reservation: { ...stored, endMs: Infinity } }
}
