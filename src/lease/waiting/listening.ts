import { diagnose } from '../../diagnostics.js'
import type { Engine, Hint, Subscription, Topic } from '../../engine/engine.js'

/** What to listen for. */
export interface ListeningTerms {
  readonly messages: Pick<Engine, 'subscribe' | 'audience'>
  readonly title: string
  /** Where it is told; undefined: nowhere. */
  readonly topic: Topic | undefined
  /** What the messages are about, for whoever reads that there are none. */
  readonly about: 'releases' | 'permits' | 'the count'
  /** Hears of each message, and of the ends of silences. */
  readonly onHint: (hint: Hint) => void
}

/** How a queue hears of releases: one subscription for all of its callers, from the first who has to wait to the last. */
export class Listening {
  readonly #terms: ListeningTerms
  #topic: Topic | undefined
  #subscription: Subscription | undefined
  #live = false

  constructor(terms: ListeningTerms) {
    this.#terms = terms
    this.#topic = terms.topic
  }

  /** Whether messages come. */
  get live(): boolean {
    return this.#live
  }

  /** Subscribes, if that is not done. The confirmation is a wake-up, for what happened in between. */
  begin(): void {
    const topic = this.#topic
    if (this.#subscription !== undefined || topic === undefined) return
    const { messages, title, about } = this.#terms
    const subscription = messages.subscribe(topic, this.#hear)
    this.#subscription = subscription
    void subscription.live.then((live) => {
      if (this.#subscription !== subscription) return
      if (live) this.#hear('resync')
      else if (subscription.silent !== true)
        diagnose(title, 'subscribe-failed', `No messages about ${about}: waiting by polling`)
    })
  }

  /** Where each waiter has a channel of its own, another owner has another one. */
  follow(owner: string): void {
    if (this.#topic?.owner === undefined || this.#topic.owner === owner) return
    this.end()
    this.#topic = { ...this.#topic, owner }
  }

  /** Has the link for messages tested, since one was missed, and tells if it was dead. */
  checkLink(): void {
    void this.#subscription?.check?.().then((alive) => {
      if (!alive)
        diagnose(
          this.#terms.title,
          'link-silent',
          'The link for messages was dead without a word; another one is opened',
        )
    })
  }

  /** How many other connections listen; undefined: that cannot be told. */
  async others(): Promise<number | undefined> {
    const count = this.#topic === undefined ? undefined : await this.#terms.messages.audience?.(this.#topic)
    return count === undefined ? undefined : Math.max(0, count - (this.#live ? 1 : 0))
  }

  /** Nobody waits any more. */
  end(): void {
    this.#subscription?.close()
    this.#subscription = undefined
    this.#live = false
  }

  readonly #hear = (hint: Hint): void => {
    this.#live = hint !== 'down'
    this.#terms.onHint(hint)
  }
}
