import type { Clock } from '../util/clock.js'
import type { KeyTopic, Engine, KeyEvent, Subscription } from '../engine/engine.js'
import { waitAtMost } from '../util/timeouts.js'

/** The callbacks of a `KeyspaceListener`. */
export interface KeyspaceListenerEvents {
  onNotification(notification: KeyEvent): void
  /** Called when a subscription is restored. Notifications may have been lost in the meantime. */
  onGap(): void
  /** Called when a subscription goes down. `onGap` follows once it is restored. */
  onDown(): void
}

/** Subscribes to the keyspace notifications for a set of keys or patterns. */
export class KeyspaceListener {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #events: KeyspaceListenerEvents
  #subscriptions: readonly Subscription[] = []
  /**
   * The topics whose subscription is not live. They are tracked in a set so that `live`, which is read for
   * every notification, is cheap.
   */
  #inactiveTopics: ReadonlySet<KeyTopic> = new Set()

  constructor(engine: Engine, clock: Clock, events: KeyspaceListenerEvents) {
    this.#engine = engine
    this.#clock = clock
    this.#events = events
  }

  /** Whether every subscription is active. */
  get live(): boolean {
    return this.#subscriptions.length > 0 && this.#inactiveTopics.size === 0
  }

  /** Replaces the subscriptions. Resolves once each has succeeded or failed, or after `timeoutMs`. */
  async open(topics: readonly KeyTopic[], timeoutMs: number): Promise<void> {
    const previous = this.#subscriptions
    const inactiveTopics = new Set(topics)
    const topicSubscriptions = topics.map((topic) => ({
      topic,
      subscription: this.#subscribe(topic, inactiveTopics),
    }))
    this.#subscriptions = topicSubscriptions.map(({ subscription }) => subscription)
    this.#inactiveTopics = inactiveTopics
    // Close the old subscriptions last, so that channels common to both sets stay subscribed.
    for (const subscription of previous) subscription.close()
    const allSettled = Promise.all(
      topicSubscriptions.map(async ({ topic, subscription }) => {
        if (await subscription.live) inactiveTopics.delete(topic)
      }),
    )
    await waitAtMost(timeoutMs, allSettled, { clock: this.#clock, keepAlive: false })
  }

  /** Probes the subscriber connections after a missed notification. */
  check(): void {
    for (const subscription of this.#subscriptions) void subscription.check?.()
  }

  /** Closes all subscriptions. */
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
