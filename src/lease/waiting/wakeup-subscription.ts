import { diagnose } from '../../diagnostics.js'
import type { Engine, Hint, Subscription, Topic } from '../../engine/engine.js'

/** What to listen for. */
export interface WakeupSubscriptionConfig {
  readonly pubSub: Pick<Engine, 'subscribe' | 'audience'>
  readonly displayName: string
  /** The topic to subscribe to; undefined if nothing is published. */
  readonly topic: Topic | undefined
  /** What the messages are about, for the diagnostic when subscribing fails. */
  readonly about: 'releases' | 'permits' | 'the count'
  /** Called for each message, and when the subscription goes down or becomes live. */
  readonly onHint: (hint: Hint) => void
}

/** The subscription that all callers of a queue share, from the first wait until the last caller leaves. */
export class WakeupSubscription {
  readonly #config: WakeupSubscriptionConfig
  #topic: Topic | undefined
  #subscription: Subscription | undefined
  #live = false

  constructor(config: WakeupSubscriptionConfig) {
    this.#config = config
    this.#topic = config.topic
  }

  /** Whether the subscription is delivering messages. */
  get live(): boolean {
    return this.#live
  }

  /**
   * Subscribes, unless already subscribed. The acknowledgement acts as a wake-up, to cover anything published
   * before it.
   */
  subscribe(): void {
    const topic = this.#topic
    if (this.#subscription !== undefined || topic === undefined) return
    const { pubSub, displayName, about } = this.#config
    const subscription = pubSub.subscribe(topic, this.#onHint)
    this.#subscription = subscription
    void subscription.live.then((live) => {
      if (this.#subscription !== subscription) return
      if (live) this.#onHint('resync')
      else if (subscription.silent !== true)
        diagnose(displayName, 'subscribe-failed', `No pubSub about ${about}: waiting by polling`)
    })
  }

  /** Switches to a new owner's channel, for lock types where each waiter has its own. */
  switchOwner(owner: string): void {
    if (this.#topic?.owner === undefined || this.#topic.owner === owner) return
    this.unsubscribe()
    this.#topic = { ...this.#topic, owner }
  }

  /** Tests the subscriber connection after a missed message, and reports a diagnostic if it was dead. */
  checkConnection(): void {
    void this.#subscription?.check?.().then((alive) => {
      if (!alive)
        diagnose(
          this.#config.displayName,
          'link-silent',
          'The link for pubSub was dead without a word; another one is opened',
        )
    })
  }

  /** The number of other subscribed connections; undefined if unknown. */
  async countOtherSubscribers(): Promise<number | undefined> {
    const count = this.#topic === undefined ? undefined : await this.#config.pubSub.audience?.(this.#topic)
    return count === undefined ? undefined : Math.max(0, count - (this.#live ? 1 : 0))
  }

  /** Unsubscribes. */
  unsubscribe(): void {
    this.#subscription?.close()
    this.#subscription = undefined
    this.#live = false
  }

  readonly #onHint = (hint: Hint): void => {
    this.#live = hint !== 'down'
    this.#config.onHint(hint)
  }
}
