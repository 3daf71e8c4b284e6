import { pause, type Clock, type Timer } from '../../../util/clock.js'
import { backoffMs } from '../../../util/timeouts.js'
import type { WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import { Subscriber } from '../../../engine/subscriptions/subscriber.js'
import { Subscriptions } from '../../../engine/subscriptions/subscriptions.js'
import type { SqlDriver } from '../connections/driver.js'
import { AWAITED_MS, type Messages } from '../dialects/dialect.js'
import type { Listeners } from './listeners.js'
import { channelOf, newVersion, rowOf, shownName } from '../dialects/names.js'
import { LINK_ERRORS, PostgresLink } from './listen-connection.js'
import type { Table } from '../table.js'

const FIRST_PAUSE_MS = 2
const LONGEST_PAUSE_MS = 250

/** What they need. */
export interface PostgresListenersParts {
  readonly clock: Clock
  readonly driver: SqlDriver
  readonly table: Table
  readonly messages: Messages
  /** Somebody else has told of a name: what is known of its row is over. */
  readonly onNews: (name: string) => void
}

/**
 * Hears by LISTEN, over one connection for all. A message makes PostgreSQL commit one transaction after the other, so none is sent
 * unless the row says that somebody waits: that has to be said again while it is so.
 */
export class PostgresListeners implements Listeners {
  readonly #parts: PostgresListenersParts
  readonly #subscriptions: Subscriptions
  /** How many listen for each name. */
  readonly #awaited = new Map<string, number>()
  readonly #marking = new Map<string, Promise<boolean>>()
  #timer: Timer | undefined

  constructor(parts: PostgresListenersParts) {
    const { driver, clock, table, messages } = parts
    const tell = (channel: string): Promise<void> => table.run(() => messages.tell({ channel, payload: '' }))
    this.#parts = parts
    this.#subscriptions = new Subscriptions(
      (events) => new Subscriber((handlers) => new PostgresLink(driver, handlers, tell), events, LINK_ERRORS),
      clock,
    )
  }

  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    let open = true
    let up = true
    // The row may not say that we wait: the link was down from the start, or for longer than the mark lasts.
    const resync = async (): Promise<void> => {
      const marked = await this.#await(name)
      if (open && up) listener('resync')
      if (open && !marked) listener('down')
    }
    const heard = (hint: WakeHint, message?: object): void => {
      if (message !== undefined) this.#parts.onNews(name)
      up = hint !== 'down'
      if (hint === 'resync') void resync()
      else listener(hint)
    }
    const shared = channelOf({ family, name })
    const subscription =
      owner === undefined
        ? this.#subscriptions.add(shared, heard)
        : this.#subscriptions.addWithShared(channelOf(topic), shared, heard)
    this.#awaited.set(name, (this.#awaited.get(name) ?? 0) + 1)
    this.#awaitAgainLater()
    const live = subscription.live.then((listens) => listens && this.#await(name))
    const close = (): void => {
      if (open) this.#leave(name)
      open = false
      subscription.close()
    }
    return { ...subscription, live, close }
  }

  /** The database tells this process, too. */
  told(): void {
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
  #await(name: string): Promise<boolean> {
    const marking = this.#marking.get(name) ?? this.#mark(name).finally(() => this.#marking.delete(name))
    this.#marking.set(name, marking)
    return marking
  }

  /** Retries on a timer while another transaction has locked the row. A new waiter polls until then. */
  async #mark(name: string): Promise<boolean> {
    const { table, messages, clock } = this.#parts
    const row = { id: rowOf(name), name: shownName(name), version: newVersion() }
    for (let pauses = 0; ; pauses++) {
      const marked = await table.run(messages.await(row)).catch(() => undefined)
      if (marked !== false) return marked === true
      await pause(clock, backoffMs(pauses, FIRST_PAUSE_MS, LONGEST_PAUSE_MS), false)
      if (!this.#awaited.has(name)) return false
    }
  }

  #awaitAgainLater(): void {
    this.#timer ??= this.#parts.clock.setTimer(
      () => {
        this.#timer = undefined
        for (const name of this.#awaited.keys()) void this.#await(name)
        if (this.#awaited.size > 0) this.#awaitAgainLater()
      },
      AWAITED_MS / 3,
      false,
    )
  }
}
