import { pause, type Clock, type Timer } from '../../../util/clock.js'
import { backoffMs } from '../../../util/timeouts.js'
import type { WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import { Subscriber } from '../../../engine/subscriptions/subscriber.js'
import { Subscriptions } from '../../../engine/subscriptions/subscriptions.js'
import type { SqlDriver } from '../connections/driver.js'
import { AWAITED_MARK_MS, type NotificationStatements } from '../dialects/dialect.js'
import type { Listeners } from './listeners.js'
import { channelOf, newVersion, rowIdOf, escapeName } from '../dialects/names.js'
import { LISTEN_ERRORS, ListenConnection } from './listen-connection.js'
import type { Table } from '../table.js'

const MIN_BACKOFF_MS = 2
const MAX_BACKOFF_MS = 250

/** The dependencies of {@link PostgresListeners}. */
export interface PostgresListenersDependencies {
  readonly clock: Clock
  readonly driver: SqlDriver
  readonly table: Table
  readonly notifications: NotificationStatements
  /** Called when a notification arrives for a name, whose cached row is then probably stale. */
  readonly onNotification: (name: string) => void
}

/**
 * Receives wake-ups over one shared LISTEN connection. NOTIFY makes PostgreSQL serialise commits, so writers send it
 * only if the row is marked as awaited (`wait_ms`). This class sets that mark, and refreshes it while there are
 * waiters.
 */
export class PostgresListeners implements Listeners {
  readonly #deps: PostgresListenersDependencies
  readonly #subscriptions: Subscriptions
  /** The number of subscriptions for each name. */
  readonly #awaited = new Map<string, number>()
  readonly #marking = new Map<string, Promise<boolean>>()
  #timer: Timer | undefined

  constructor(deps: PostgresListenersDependencies) {
    const { driver, clock, table, notifications } = deps
    const sendProbe = (channel: string): Promise<void> =>
      table.run(() => notifications.notify({ channel, payload: '' }))
    this.#deps = deps
    this.#subscriptions = new Subscriptions(
      (events) =>
        new Subscriber(
          (handlers) => new ListenConnection(driver, handlers, sendProbe),
          events,
          LISTEN_ERRORS,
        ),
      clock,
    )
  }

  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    let open = true
    let connected = true
    // The mark may be missing: the connection was down from the start, or for longer than the mark lasts.
    const resync = async (): Promise<void> => {
      const marked = await this.#markAwaited(name)
      if (open && connected) listener('resync')
      if (open && !marked) listener('down')
    }
    const onHint = (hint: WakeHint, message?: object): void => {
      if (message !== undefined) this.#deps.onNotification(name)
      connected = hint !== 'down'
      if (hint === 'resync') void resync()
      else listener(hint)
    }
    const shared = channelOf({ family, name })
    const subscription =
      owner === undefined
        ? this.#subscriptions.add(shared, onHint)
        : this.#subscriptions.addWithShared(channelOf(topic), shared, onHint)
    this.#awaited.set(name, (this.#awaited.get(name) ?? 0) + 1)
    this.#scheduleRefresh()
    const live = subscription.live.then((listens) => listens && this.#markAwaited(name))
    const close = (): void => {
      if (open) this.#leave(name)
      open = false
      subscription.close()
    }
    return { ...subscription, live, close }
  }

  onLocalWakeUp(): void {
    // PostgreSQL delivers this process's own notifications too.
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#awaited.clear()
    await this.#subscriptions.close()
  }

  #leave(name: string): void {
    const others = (this.#awaited.get(name) ?? 1) - 1
    if (others > 0) this.#awaited.set(name, others)
    else this.#awaited.delete(name)
  }

  /** Marks the row as awaited, and resolves to whether that worked. Waiters for one name share the statement. */
  #markAwaited(name: string): Promise<boolean> {
    const marking =
      this.#marking.get(name) ?? this.#markWithRetries(name).finally(() => this.#marking.delete(name))
    this.#marking.set(name, marking)
    return marking
  }

  /** Retries on a timer while another transaction has locked the row. A new waiter polls until then. */
  async #markWithRetries(name: string): Promise<boolean> {
    const { table, notifications, clock } = this.#deps
    const row = { id: rowIdOf(name), name: escapeName(name), version: newVersion() }
    for (let pauses = 0; ; pauses++) {
      const marked = await table.run(notifications.markAwaited(row)).catch(() => undefined)
      if (marked !== false) return marked === true
      await pause(clock, backoffMs(pauses, MIN_BACKOFF_MS, MAX_BACKOFF_MS), false)
      if (!this.#awaited.has(name)) return false
    }
  }

  #scheduleRefresh(): void {
    this.#timer ??= this.#deps.clock.setTimer(
      () => {
        this.#timer = undefined
        for (const name of this.#awaited.keys()) void this.#markAwaited(name)
        if (this.#awaited.size > 0) this.#scheduleRefresh()
      },
      AWAITED_MARK_MS / 3,
      false,
    )
  }
}
