import type { Clock, Timer } from '../../util/clock.ts'
import type { WakeNotification, Subscription } from '../engine.ts'
import { IdleTimer } from './idle-timer.ts'
import type { ChannelKind, SubscriberEvents, SubscriberAdapter } from './subscriber-adapter.ts'

/**
 * How long a channel stays subscribed after its last listener has left, so that busy locks do not resubscribe for each
 * wait.
 */
const UNSUBSCRIBE_DELAY_MS = 500
/** How long after a failed subscription a new listener may trigger another attempt to subscribe. */
const RESUBSCRIBE_DELAY_MS = 1_000

/**
 * A listener for the wake-up notifications of a channel. `message` is set if the notification was caused by a
 * published message, rather than by a change in the connection.
 */
export type ChannelListener = (
  notification: WakeNotification,
  message?: { readonly channel: string; readonly payload: string },
) => void

interface Channel {
  readonly name: string
  readonly kind: ChannelKind
  readonly listeners: Set<ChannelListener>
  live: Promise<boolean>
  failedAtMs: number | undefined
  linger: Timer | undefined
}

/**
 * Multiplexes an engine's listeners over one subscriber connection. Channels are reference-counted, and the first
 * listener opens the connection. A failed subscription is not an error for its listeners, which fall back to polling.
 */
export class Subscriptions {
  readonly #createAdapter: (events: SubscriberEvents) => SubscriberAdapter
  readonly #clock: Clock
  readonly #channels = new Map<string, Channel>()
  /**
   * The subscriber connection. It is closed after some time without channels, because each connection counts towards
   * the server's limit.
   */
  #adapter: SubscriberAdapter | undefined
  readonly #idleTimer: IdleTimer
  /** The number of connection checks in progress. */
  #pendingCheckCount = 0
  #closed = false

  constructor(createAdapter: (events: SubscriberEvents) => SubscriberAdapter, clock: Clock) {
    this.#createAdapter = createAdapter
    this.#clock = clock
    this.#idleTimer = new IdleTimer(clock, {
      // Keep the connection open while it is being checked. Closing it would prevent the check from detecting
      // a dead connection.
      inUse: () => this.#channels.size > 0 || this.#pendingCheckCount > 0,
      close: () => {
        void this.#adapter?.close()
        this.#adapter = undefined
      },
    })
  }

  /**
   * The number of channels that are subscribed or being subscribed. It includes channels that have no
   * listeners but are not unsubscribed yet.
   */
  get size(): number {
    return this.#channels.size
  }

  /** Adds a listener to a channel. */
  add(name: string, listener: ChannelListener, kind: ChannelKind = 'channel'): Subscription {
    // A listener that is added after `close()` must not reopen the connection.
    if (this.#closed) return { live: Promise.resolve(false), close: () => undefined }
    const channel = this.#channels.get(idOf(name, kind)) ?? this.#createChannel(name, kind)
    channel.linger?.cancel()
    channel.linger = undefined
    channel.listeners.add(listener)
    if (channel.failedAtMs !== undefined && this.#clock.now() - channel.failedAtMs >= RESUBSCRIBE_DELAY_MS)
      this.#subscribe(channel)
    let isActive = true
    const close = (): void => {
      if (isActive) this.#remove(channel, listener)
      isActive = false
    }
    return { live: channel.live, check: () => this.#checkConnection(name), close }
  }

  /**
   * Adds a listener to two channels: the waiter's own channel and the lock's shared channel. From the shared
   * channel, the listener receives only published messages, and no `down` or `resync` events.
   */
  addWithShared(ownChannel: string, sharedChannel: string, listener: ChannelListener): Subscription {
    const ownSubscription = this.add(ownChannel, listener)
    // Forward only published messages. The listener already gets connection events from its private channel.
    const sharedSubscription = this.add(sharedChannel, (notification, message) => {
      if (message !== undefined) listener(notification, message)
    })
    return {
      ...ownSubscription,
      live: Promise.all([ownSubscription.live, sharedSubscription.live]).then(([live]) => live),
      close: () => {
        ownSubscription.close()
        sharedSubscription.close()
      },
    }
  }

  /** Drops all channels and closes the connection. Never rejects. */
  async close(): Promise<void> {
    this.#closed = true
    for (const channel of this.#channels.values()) channel.linger?.cancel()
    this.#channels.clear()
    this.#idleTimer.stop()
    await this.#adapter?.close()
  }

  #createChannel(name: string, kind: ChannelKind): Channel {
    const channel: Channel = {
      name,
      kind,
      listeners: new Set(),
      live: Promise.resolve(false),
      failedAtMs: undefined,
      linger: undefined,
    }
    this.#channels.set(idOf(name, kind), channel)
    this.#subscribe(channel)
    return channel
  }

  #subscribe(channel: Channel): void {
    channel.failedAtMs = undefined
    channel.live = this.#connect()
      .subscribe(channel.name, channel.kind)
      .then(
        () => true,
        () => {
          channel.failedAtMs = this.#clock.now()
          return false
        },
      )
  }

  #remove(channel: Channel, listener: ChannelListener): void {
    channel.listeners.delete(listener)
    if (channel.listeners.size > 0 || this.#closed) return
    channel.linger = this.#clock.setTimer(
      () => {
        this.#channels.delete(idOf(channel.name, channel.kind))
        void this.#adapter?.unsubscribe(channel.name, channel.kind)
        this.#idleTimer.used()
      },
      UNSUBSCRIBE_DELAY_MS,
      false,
    )
  }

  async #checkConnection(name: string): Promise<boolean> {
    this.#pendingCheckCount += 1
    try {
      return (await this.#adapter?.check(name)) ?? true
    } finally {
      this.#pendingCheckCount -= 1
    }
  }

  #connect(): SubscriberAdapter {
    if (this.#adapter === undefined) {
      this.#adapter = this.#openAdapter()
      this.#idleTimer.opened()
    }
    return this.#adapter
  }

  #openAdapter(): SubscriberAdapter {
    return this.#createAdapter({
      onMessage: (name, payload, pattern) => {
        const id = pattern === undefined ? idOf(name, 'channel') : idOf(pattern, 'pattern')
        this.#notify(this.#channels.get(id), payload === '1' ? 'all' : 'one', { channel: name, payload })
      },
      onResync: (names) => {
        this.#resync(this.#channelsNamed(names))
      },
      onDown: (_cause, names) => {
        this.#markDown(this.#channelsNamed(names))
      },
    })
  }

  /** Returns the channels and patterns with these names, or all of them if `names` is undefined. */
  #channelsNamed(names: readonly string[] | undefined): readonly Channel[] {
    if (names === undefined) return [...this.#channels.values()]
    const ids = names.flatMap((name) => [idOf(name, 'channel'), idOf(name, 'pattern')])
    return ids.flatMap((id) => this.#channels.get(id) ?? [])
  }

  #markDown(channels: readonly Channel[]): void {
    for (const channel of channels) {
      // Listeners that are added during the outage must not see the channel as live.
      channel.live = Promise.resolve(false)
      this.#notify(channel, 'down')
    }
  }

  #resync(channels: readonly Channel[]): void {
    for (const channel of channels) {
      if (channel.failedAtMs !== undefined) this.#retry(channel)
      else channel.live = Promise.resolve(true)
      this.#notify(channel, 'resync')
    }
  }

  #retry(channel: Channel): void {
    this.#subscribe(channel)
    void channel.live.then((live) => {
      if (live) this.#notify(channel, 'resync')
    })
  }

  #notify(channel: Channel | undefined, ...args: Parameters<ChannelListener>): void {
    if (channel === undefined) return
    for (const listener of [...channel.listeners]) listener(...args)
  }
}

function idOf(name: string, kind: ChannelKind): string {
  return kind === 'pattern' ? `pattern ${name}` : name
}
