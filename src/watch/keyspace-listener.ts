import type { Clock } from '../util/clock.js'
import type { KeyTopic, Engine, KeyEvent, Subscription } from '../engine/engine.js'
import { waitAtMost } from '../util/timeouts.js'

/** What an ear tells. */
export interface EarEvents {
  onNews(news: KeyEvent): void
  /** News may have been missed. */
  onGap(): void
  /** Nothing is told any more, until the next gap. */
  onDown(): void
}

/** Hears of writes to some keys, as far as the engine tells of them. */
export class Ear {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #events: EarEvents
  #listening: readonly Subscription[] = []
  /** The topics whose subscription is not live. A set, because `live` is read for every notification. */
  #silent: ReadonlySet<KeyTopic> = new Set()

  constructor(engine: Engine, clock: Clock, events: EarEvents) {
    this.#engine = engine
    this.#clock = clock
    this.#events = events
  }

  /** Whether writes to all of the keys are told. */
  get live(): boolean {
    return this.#listening.length > 0 && this.#silent.size === 0
  }

  /** Listens anew. Resolves when it is known whether that worked, or after `limitMs`. */
  async open(topics: readonly KeyTopic[], limitMs: number): Promise<void> {
    const before = this.#listening
    const silent = new Set(topics)
    const opened = topics.map((topic) => ({ topic, subscription: this.#listen(topic, silent) }))
    this.#listening = opened.map(({ subscription }) => subscription)
    this.#silent = silent
    // After the new ones are there, so that what is subscribed stays so.
    for (const subscription of before) subscription.close()
    const opening = Promise.all(
      opened.map(async ({ topic, subscription }) => {
        if (await subscription.live) silent.delete(topic)
      }),
    )
    await waitAtMost(limitMs, opening, { clock: this.#clock, keepAlive: false })
  }

  /** A write was not told: finds out whether anything can be. */
  check(): void {
    for (const subscription of this.#listening) void subscription.check?.()
  }

  /** Hears nothing any more. */
  close(): void {
    for (const subscription of this.#listening) subscription.close()
    this.#listening = []
  }

  #listen(topic: KeyTopic, silent: Set<KeyTopic>): Subscription {
    return this.#engine.subscribeToKeys(topic, (news) => {
      if (news === 'resync') {
        silent.delete(topic)
        this.#events.onGap()
      } else if (news === 'down') {
        silent.add(topic)
        this.#events.onDown()
      } else this.#events.onNews(news)
    })
  }
}
