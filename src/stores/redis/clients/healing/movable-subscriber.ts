import type { ChannelKind, SubscriberAdapter, SubscriberEvents } from '../adapter.ts'

/** A subscriber that takes its channels along when the client that it was opened from is replaced. */
export class MovableSubscriber implements SubscriberAdapter {
  readonly #open: () => SubscriberAdapter
  readonly #events: SubscriberEvents
  readonly #onClose: () => void
  readonly #channels = new Map<string, readonly [name: string, kind: ChannelKind]>()
  #subscriber: SubscriberAdapter

  /** `open` must use the current client, and report to `events`. */
  constructor(open: () => SubscriberAdapter, events: SubscriberEvents, onClose: () => void) {
    this.#open = open
    this.#events = events
    this.#onClose = onClose
    this.#subscriber = open()
  }

  subscribe(channel: string, kind: ChannelKind = 'channel'): Promise<void> {
    this.#channels.set(`${kind}:${channel}`, [channel, kind])
    return this.#subscriber.subscribe(channel, kind)
  }

  unsubscribe(channel: string, kind: ChannelKind = 'channel'): Promise<void> {
    this.#channels.delete(`${kind}:${channel}`)
    return this.#subscriber.unsubscribe(channel, kind)
  }

  check(channel: string): Promise<boolean> {
    return this.#subscriber.check(channel)
  }

  close(): Promise<void> {
    this.#onClose()
    return this.#subscriber.close()
  }

  /** Replaces the connection. Waiters poll until their channels are subscribed again. */
  move(): void {
    void this.#subscriber.close()
    const subscriber = (this.#subscriber = this.#open())
    for (const [name, kind] of this.#channels.values())
      subscriber.subscribe(name, kind).then(
        () => this.#events.onResync([name]),
        // After a connection failure, the subscriber retries and reports the result itself.
        () => undefined,
      )
    this.#events.onDown(new Error('The client was replaced'))
  }
}
