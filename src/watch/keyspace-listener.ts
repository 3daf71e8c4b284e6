import type { Clock } from '../util/clock.ts'
import type { KeyTopic, Engine, KeyEvent, Subscription } from '../engine/engine.ts'
import { waitAtMost } from '../util/timeouts.ts'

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
  readonly #callbacks: KeyspaceListenerEvents
  #subscriptions: readonly Subscription[] = []
  /**
   * The keys and patterns whose subscription is currently not active. Keeping them in a set makes the `live`
   * getter cheap; it is read for every notification.
   */
  #inactiveTopics: ReadonlySet<KeyTopic> = new Set()

  constructor(engine: Engine, clock: Clock, events: KeyspaceListenerEvents) {
    this.#engine = engine
    this.#clock = clock
    this.#callbacks = events
  }

  /** Whether every subscription is active. */
  get live(): boolean {
    return this.#subscriptions.length > 0 && this.#inactiveTopics.size === 0
  }

  /** Replaces the subscriptions. Resolves once each has succeeded or failed, or after `timeoutMs`. */
  async open(topics: readonly KeyTopic[], timeoutMs: number): Promise<void> {
    const previousSubscriptions = this.#subscriptions
    const inactiveTopics = new Set(topics)
    const topicSubscriptions = topics.map((topic) => ({
      topic,
      subscription: this.#subscribe(topic, inactiveTopics),
    }))
    this.#subscriptions = topicSubscriptions.map(({ subscription }) => subscription)
    this.#inactiveTopics = inactiveTopics
    // Close the old subscriptions last, so that channels common to both sets stay subscribed.
    for (const subscription of previousSubscriptions) subscription.close()
    const allSettled = Promise.all(
      topicSubscriptions.map(async ({ topic, subscription }) => {
        if (await subscription.live) inactiveTopics.delete(topic)
      }),
    )
    await waitAtMost(timeoutMs, allSettled, { clock: this.#clock, keepAlive: true })
  }

  /**
   * Checks that the subscriber connections are still alive. Call this when a key has changed without a
   * notification.
   */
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
        this.#callbacks.onGap()
      } else if (notification === 'down') {
        inactiveTopics.add(topic)
        this.#callbacks.onDown()
      } else this.#callbacks.onNotification(notification)
    })
  }
}
