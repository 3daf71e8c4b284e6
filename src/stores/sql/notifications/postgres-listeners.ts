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

/** What they need. */
export interface PostgresListenersDependencies {
  readonly clock: Clock
  readonly driver: SqlDriver
  readonly table: Table
  readonly notifications: NotificationStatements
  /** Somebody else has told of a name: what is known of its row is over. */
  readonly onNotification: (name: string) => void
}

/**
 * Hears by LISTEN, over one connection for all. A message makes PostgreSQL commit one transaction after the other, so none is sent
 * unless the row says that somebody waits: that has to be said again while it is so.
 */
export class PostgresListeners implements Listeners {
  readonly #deps: PostgresListenersDependencies
  readonly #subscriptions: Subscriptions
  /** How many listen for each name. */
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
    // The row may not say that we wait: the link was down from the start, or for longer than the mark lasts.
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

  /** The database tells this process, too. */
  onLocalWakeUp(): void {
    // Nothing to do.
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
