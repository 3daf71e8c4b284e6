import type { Clock } from '../util/clock.js'
import type { KeyTopic, Engine, KeyEvent, Subscription } from '../engine/engine.js'
import { waitAtMost } from '../util/timeouts.js'

/** What an ear tells. */
export interface KeyspaceListenerEvents {
  onNotification(notification: KeyEvent): void
  /** News may have been missed. */
  onGap(): void
  /** Nothing is told any more, until the next gap. */
  onDown(): void
}

/** Hears of writes to some keys, as far as the engine tells of them. */
export class KeyspaceListener {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #events: KeyspaceListenerEvents
  #subscriptions: readonly Subscription[] = []
  /** The topics whose subscription is not live. A set, because `live` is read for every notification. */
  #inactiveTopics: ReadonlySet<KeyTopic> = new Set()

  constructor(engine: Engine, clock: Clock, events: KeyspaceListenerEvents) {
    this.#engine = engine
    this.#clock = clock
    this.#events = events
  }

  /** Whether writes to all of the keys are told. */
  get live(): boolean {
    return this.#subscriptions.length > 0 && this.#inactiveTopics.size === 0
  }

  /** Listens anew. Resolves when it is known whether that worked, or after `limitMs`. */
  async open(topics: readonly KeyTopic[], timeoutMs: number): Promise<void> {
    const previous = this.#subscriptions
    const inactiveTopics = new Set(topics)
    const opened = topics.map((topic) => ({ topic, subscription: this.#subscribe(topic, inactiveTopics) }))
    this.#subscriptions = opened.map(({ subscription }) => subscription)
    this.#inactiveTopics = inactiveTopics
    // After the new ones are there, so that what is subscribed stays so.
    for (const subscription of previous) subscription.close()
    const opening = Promise.all(
      opened.map(async ({ topic, subscription }) => {
        if (await subscription.live) inactiveTopics.delete(topic)
      }),
    )
    await waitAtMost(timeoutMs, opening, { clock: this.#clock, keepAlive: false })
  }

  /** A write was not told: finds out whether anything can be. */
  check(): void {
    for (const subscription of this.#subscriptions) void subscription.check?.()
  }

  /** Hears nothing any more. */
  close(): void {
    for (const subscription of this.#subscriptions) subscription.close()
    this.#subscriptions = []
  }

  #subscribe(topic: KeyTopic, inactiveTopics: Set<KeyTopic>): Subscription {
    return this.#engine.subscribeToKeys(topic, (notification) => {
      if (notification === 'resync') {
        inactiveTopics.delete(topic)
        this.#events.onGap()
      } else if (notification === 'down') {
        inactiveTopics.add(topic)
        this.#events.onDown()
      } else this.#events.onNotification(notification)
    })
  }
}
