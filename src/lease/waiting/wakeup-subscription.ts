import { diagnose } from '../../diagnostics.ts'
import type { Engine, WakeNotification, Subscription, Topic } from '../../engine/engine.ts'
import { inRootContext } from '../../util/root-context.ts'

/** A connection that opens faster than this costs its waiter less than early reservations would cost all others. */
const SLOW_CONNECTION_MS = 100

/** The state of each instance's first subscription. Absent until one is requested. */
const firstConnections = new WeakMap<object, 'pending' | 'overtaken' | 'settled'>()

export interface WakeupSubscriptionConfig {
  readonly pubSub: Pick<Engine, 'subscribe' | 'subscriberCount'>
  readonly displayName: string
  /** The topic to subscribe to; undefined for a lock type that publishes no notifications. */
  readonly topic: Topic | undefined
  /**
   * What the notifications are about. The text is used in the diagnostic event that reports a failure to
   * subscribe.
   */
  readonly about: 'releases' | 'permits' | 'the count' | 'release requests'
  /** Called for each message, and when the subscription goes down or becomes live. */
  readonly onNotification: (notification: WakeNotification) => void
}

/**
 * The subscription that wakes a local queue. All callers in the queue share the subscription, from the first
 * wait until the last caller leaves.
 */
export class WakeupSubscription {
  readonly #config: WakeupSubscriptionConfig
  #topic: Topic | undefined
  #subscription: Subscription | undefined
  #state: 'opening' | 'live' | 'down' = 'down'

  constructor(config: WakeupSubscriptionConfig) {
    this.#config = config
    this.#topic = config.topic
  }

  /** Whether the subscription is delivering messages. */
  get live(): boolean {
    return this.#state === 'live'
  }

  /** Whether the subscription has been requested, and the server has neither confirmed nor refused it. */
  get isOpening(): boolean {
    return this.#state === 'opening'
  }

  /** Whether the subscription is live, and notices every change. See {@link Subscription.readsStore}. */
  get readsStore(): boolean {
    return this.live && this.#subscription?.readsStore === true
  }

  /** Whether the instance is still opening its first subscriber connection, and has lost a race in the meantime. */
  get isLate(): boolean {
    return firstConnections.get(this.#config.pubSub) === 'overtaken'
  }

  /** Records that a caller has lost a race after waiting for `waitedMs`. */
  recordOvertaken(waitedMs: number): void {
    const { pubSub } = this.#config
    if (waitedMs >= SLOW_CONNECTION_MS && firstConnections.get(pubSub) === 'pending')
      firstConnections.set(pubSub, 'overtaken')
  }

  /**
   * Subscribes, unless already subscribed. The queue is woken when the server confirms the subscription,
   * because it may have missed a notification until then.
   */
  subscribe(): void {
    const topic = this.#topic
    if (this.#subscription !== undefined || topic === undefined) return
    const { pubSub, displayName, about } = this.#config
    const subscription = inRootContext(() => pubSub.subscribe(topic, this.#onNotification))
    this.#subscription = subscription
    this.#state = 'opening'
    // A silent subscription stands for polling, and has no connection to wait for.
    if (!firstConnections.has(pubSub))
      firstConnections.set(pubSub, subscription.silent ? 'settled' : 'pending')
    void subscription.live.then((live) => {
      if (live || this.#subscription === subscription) firstConnections.set(pubSub, 'settled')
      if (this.#subscription !== subscription) return
      if (this.isOpening) this.#state = 'down'
      if (live) this.#onNotification('resync')
      else if (subscription.silent !== true)
        diagnose(
          displayName,
          'subscribe-failed',
          `Could not subscribe to notifications about ${about}; polling instead`,
        )
    })
  }

  /**
   * Handles a change of the waiter's owner ID. Fair locks have one channel per owner ID, so this method
   * unsubscribes from the old channel, and the next `subscribe` uses the new one. It does nothing for lock
   * types whose waiters share a channel.
   */
  switchOwner(owner: string): void {
    if (this.#topic?.owner === undefined || this.#topic.owner === owner) return
    this.unsubscribe()
    this.#topic = { ...this.#topic, owner }
  }

  /**
   * Checks that the pub/sub connection still responds, and emits a diagnostic event if it does not. Called
   * when a notification seems to have been lost.
   */
  checkConnection(): void {
    void this.#subscription?.check?.().then((isConnectionAlive) => {
      if (!isConnectionAlive)
        diagnose(
          this.#config.displayName,
          'link-silent',
          'The subscriber connection stopped responding; opening a new one',
        )
    })
  }

  /** Counts the other connections that subscribe to the topic. Resolves to undefined if that is unknown. */
  async countOtherSubscribers(): Promise<number | undefined> {
    const subscriberCount =
      this.#topic === undefined ? undefined : await this.#config.pubSub.subscriberCount?.(this.#topic)
    return subscriberCount === undefined ? undefined : Math.max(0, subscriberCount - (this.live ? 1 : 0))
  }

  /** Closes the subscription. A later `subscribe` opens a new one. */
  unsubscribe(): void {
    this.#subscription?.close()
    this.#subscription = undefined
    this.#state = 'down'
  }

  readonly #onNotification = (notification: WakeNotification): void => {
    this.#state = notification === 'down' ? 'down' : 'live'
    this.#config.onNotification(notification)
  }
}
