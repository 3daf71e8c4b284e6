import type { WakeNotification, Subscription, Topic } from '../../../engine/engine.ts'
import { FREE, withoutExpired, type KeyState } from '../../../engine/model/state.ts'
import { ALL_PERMITS } from '../../../engine/operations/reservation.ts'
import type { Clock } from '../../../util/clock.ts'
import { PeriodicCheck } from '../../../util/periodic-check.ts'
import type { Row, RowId, RowsSnapshot } from '../dialects/dialect.ts'
import { reservationIdOf, rowIdOf } from '../dialects/names.ts'
import { decode } from '../rows/codec.ts'
import { hasLargeDoc } from '../rows/row-cache.ts'
import type { WakeUp } from '../rows/snapshot-store.ts'
import type { Table } from '../table.ts'
import { LocalListeners, type Listeners } from './listeners.ts'

const POLL_INTERVAL_MS = 50
/** If more names have waiters, they take turns. */
const MAX_NAMES_PER_POLL = 100
/** Matches the `doc` of a held lock or mutex. */
const EXCLUSIVE_HOLD = /^\{"[lm]":/

/** The dependencies of {@link PollingListeners}. */
export interface PollingListenersDependencies {
  readonly clock: Clock
  readonly table: Pick<Table, 'readRows'>
  /** Called when a row has become empty, so that it can be dropped from the cache. */
  readonly onNotification: (name: string) => void
}

interface Waiter {
  readonly owner: string | undefined
  readonly listener: (notification: WakeNotification) => void
  /** What the last poll found. Undefined while the waiter is not subscribed, and polls by itself. */
  seen: string | undefined
  /** Resolves `Subscription.live`. Undefined after the first poll. */
  confirm: ((isLive: boolean) => void) | undefined
}

interface AwaitedObject {
  readonly name: string
  readonly waiters: Set<Waiter>
  row: Row | undefined
}

/**
 * Wakes waiters on MySQL and MariaDB, which have no notifications. One statement reads the rows of all objects that
 * this process waits for, and a change wakes their waiters. A waiter counts as subscribed from its first poll until a
 * poll fails or a release in this process wakes it.
 */
export class PollingListeners implements Listeners {
  readonly #deps: PollingListenersDependencies
  readonly #local = new LocalListeners()
  /** In the order of their next polls. */
  readonly #objects = new Map<RowId, AwaitedObject>()
  readonly #check: PeriodicCheck
  #isPolling = false

  constructor(deps: PollingListenersDependencies) {
    this.#deps = deps
    this.#check = new PeriodicCheck(deps.clock, POLL_INTERVAL_MS, () => {
      if (this.#objects.size > 0 && !this.#isPolling) void this.#poll()
      return this.#objects.size > 0
    })
  }

  add(topic: Topic, listener: (notification: WakeNotification) => void): Subscription {
    const { name, owner } = topic
    const id = rowIdOf(name)
    const waiter: Waiter = { owner, listener, seen: undefined, confirm: undefined }
    const live = new Promise<boolean>((resolve) => (waiter.confirm = resolve))
    const object = this.#objects.get(id) ?? { name, waiters: new Set(), row: undefined }
    object.waiters.add(waiter)
    this.#objects.set(id, object)
    this.#check.start()
    const subscription = this.#local.add(topic, (notification) => {
      waiter.seen = undefined
      listener(notification)
    })
    const close = (): void => {
      subscription.close()
      confirm(waiter, false)
      if (object.waiters.delete(waiter) && object.waiters.size === 0) this.#objects.delete(id)
    }
    return { ...subscription, live, close, readsStore: true }
  }

  onLocalWakeUp(wakeUp: WakeUp): void {
    this.#local.onLocalWakeUp(wakeUp)
  }

  close(): Promise<void> {
    this.#check.close()
    for (const { waiters } of this.#objects.values()) waiters.clear()
    this.#objects.clear()
    return this.#local.close()
  }

  async #poll(): Promise<void> {
    const objects = [...this.#objects].slice(0, MAX_NAMES_PER_POLL)
    for (const [id, object] of objects) {
      this.#objects.delete(id)
      this.#objects.set(id, object)
    }
    const ids = objects.flatMap(([id]) => [id, reservationIdOf(id)])
    const largeRows = objects.flatMap(([id, { row }]) =>
      row && hasLargeDoc(row) ? [[id, row] as const] : [],
    )
    this.#isPolling = true
    // The waiters' own attempts report a failure.
    const snapshot = await this.#deps.table.readRows(ids, {}, new Map(largeRows)).catch(() => undefined)
    this.#isPolling = false
    for (const [id, object] of objects)
      if (snapshot === undefined) object.waiters.forEach(unsubscribe)
      else this.#wakeWaiters(id, object, snapshot)
  }

  #wakeWaiters(id: RowId, object: AwaitedObject, snapshot: RowsSnapshot): void {
    object.row = snapshot.rows.get(id)
    const summary = summarize(id, snapshot)
    const waiters = [...object.waiters].filter(({ seen }) => seen !== summary)
    if (waiters.length === 0) return
    if (object.row?.doc === '') this.#deps.onNotification(object.name)
    const { value, fair } = stateOf(id, snapshot)
    const hasWriter =
      (value?.kind === 'read-write' && value.mode === 'write') ||
      stateOf(reservationIdOf(id), snapshot).reservation?.permits === ALL_PERMITS
    for (const waiter of waiters) {
      const { owner, seen, listener } = waiter
      waiter.seen = summary
      // A fair waiter's attempt writes the row, so waking all of them would make them wake each other.
      const mayBeServed = owner === undefined || (value === undefined && (fair?.owners[0] ?? owner) === owner)
      if (confirm(waiter, true)) continue
      if (seen === undefined) listener('resync')
      else if (mayBeServed) listener(hasWriter ? 'one' : 'all')
    }
  }
}

/** Reports the result of a waiter's first poll. Returns false if that has already happened. */
function confirm(waiter: Waiter, isLive: boolean): boolean {
  const resolve = waiter.confirm
  waiter.confirm = undefined
  resolve?.(isLive)
  return resolve !== undefined
}

function unsubscribe(waiter: Waiter): void {
  confirm(waiter, false)
  if (waiter.seen === undefined) return
  waiter.seen = undefined
  waiter.listener('down')
}

/**
 * Returns a text that changes whenever a refused attempt might succeed. It has the rows' versions, because an object
 * can be taken and released between two polls. Renewing an exclusive hold or refreshing a reservation does not change
 * it: owners are never reused, so the same `doc` means the same hold.
 */
function summarize(id: RowId, snapshot: RowsSnapshot): string {
  const { rows, nowMs } = snapshot
  const row = rows.get(id)
  const { reservation } = stateOf(reservationIdOf(id), snapshot)
  const reserved = reservation
    ? [reservation.id, reservation.permits]
    : rows.get(reservationIdOf(id))?.version
  const isLive = row !== undefined && row.untilMs > nowMs
  return [isLive && EXCLUSIVE_HOLD.test(row.doc) ? row.doc : row?.version, isLive, reserved].join()
}

function stateOf(id: RowId, { rows, nowMs }: RowsSnapshot): KeyState {
  const row = rows.get(id)
  return row === undefined ? FREE : withoutExpired(decode(row), nowMs)
}
