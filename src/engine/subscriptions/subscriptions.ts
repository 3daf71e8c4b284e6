import type { Clock, Timer } from '../../util/clock.js'
import type { WakeHint, Subscription } from '../engine.js'
import { IdleTimer } from './idle-timer.js'
import type { ChannelKind, SubscriberEvents, SubscriberAdapter } from './subscriber-adapter.js'

/** How long a channel stays subscribed after its last listener left, so that lively locks do not re-subscribe each time. */
const LINGER_MS = 500
/** How long a channel that could not be subscribed is left alone. */
const RETRY_MS = 1_000

/** Gets every hint; and with those that are messages, the message. */
export type ChannelListener = (
  hint: WakeHint,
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
 * The channels of one process on one subscriber link: shared, reference-counted, opened with the first
 * listener. A channel that cannot be subscribed never fails its listeners; they poll.
 */
export class Subscriptions {
  readonly #open: (events: SubscriberEvents) => SubscriberAdapter
  readonly #clock: Clock
  readonly #channels = new Map<string, Channel>()
  /** Open while there are channels, and a little longer: each connection counts at the server. */
  #port: SubscriberAdapter | undefined
  readonly #idle: IdleTimer
  /** How many want to know whether the link is alive. */
  #tests = 0
  #closed = false

  constructor(open: (events: SubscriberEvents) => SubscriberAdapter, clock: Clock) {
    this.#open = open
    this.#clock = clock
    this.#idle = new IdleTimer(clock, {
      // A link that is closed while it is tested would never be found out.
      inUse: () => this.#channels.size > 0 || this.#tests > 0,
      close: () => {
        void this.#port?.close()
        this.#port = undefined
      },
    })
  }

  /** How many channels are subscribed or being subscribed, lingering ones included. */
  get size(): number {
    return this.#channels.size
  }

  /** Adds a listener to a channel. */
  add(name: string, listener: ChannelListener, kind: ChannelKind = 'channel'): Subscription {
    // Whoever comes too late must not open the link again.
    if (this.#closed) return { live: Promise.resolve(false), close: () => undefined }
    const channel = this.#channels.get(idOf(name, kind)) ?? this.#create(name, kind)
    channel.linger?.cancel()
    channel.linger = undefined
    channel.listeners.add(listener)
    if (channel.failedAtMs !== undefined && this.#clock.now() - channel.failedAtMs >= RETRY_MS)
      this.#subscribe(channel)
    let open = true
    const close = (): void => {
      if (open) this.#remove(channel, listener)
      open = false
    }
    return { live: channel.live, check: () => this.#test(name), close }
  }

  /** Adds a listener to a channel of its own, and to one that it shares with others, of which it gets messages alone. */
  addWithShared(own: string, shared: string, listener: ChannelListener): Subscription {
    const mine = this.add(own, listener)
    // One of them tells enough of the link.
    const all = this.add(shared, (hint, message) => {
      if (message !== undefined) listener(hint, message)
    })
    return {
      ...mine,
      live: Promise.all([mine.live, all.live]).then(([live]) => live),
      close: () => {
        mine.close()
        all.close()
      },
    }
  }

  /** Closes the link. Never rejects. */
  async close(): Promise<void> {
    this.#closed = true
    for (const channel of this.#channels.values()) channel.linger?.cancel()
    this.#channels.clear()
    this.#idle.stop()
    await this.#port?.close()
  }

  #create(name: string, kind: ChannelKind): Channel {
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
        void this.#port?.unsubscribe(channel.name, channel.kind)
        this.#idle.used()
      },
      LINGER_MS,
      false,
    )
  }

  async #test(name: string): Promise<boolean> {
    this.#tests += 1
    try {
      return (await this.#port?.check(name)) ?? true
    } finally {
      this.#tests -= 1
    }
  }

  #connect(): SubscriberAdapter {
    if (this.#port === undefined) {
      this.#port = this.#openPort()
      this.#idle.opened()
    }
    return this.#port
  }

  #openPort(): SubscriberAdapter {
    return this.#open({
      onMessage: (name, payload, pattern) => {
        const id = pattern === undefined ? idOf(name, 'channel') : idOf(pattern, 'pattern')
        this.#tell(this.#channels.get(id), payload === '1' ? 'all' : 'one', { channel: name, payload })
      },
      onResync: (names) => {
        this.#resync(this.#of(names))
      },
      onDown: (_cause, names) => {
        this.#down(this.#of(names))
      },
    })
  }

  /** The channels and patterns of these names; without names all. */
  #of(names: readonly string[] | undefined): readonly Channel[] {
    if (names === undefined) return [...this.#channels.values()]
    const ids = names.flatMap((name) => [idOf(name, 'channel'), idOf(name, 'pattern')])
    return ids.flatMap((id) => this.#channels.get(id) ?? [])
  }

  #down(channels: readonly Channel[]): void {
    for (const channel of channels) {
      // For listeners that come meanwhile: a channel may outlive its link.
      channel.live = Promise.resolve(false)
      this.#tell(channel, 'down')
    }
  }

  #resync(channels: readonly Channel[]): void {
    for (const channel of channels) {
      if (channel.failedAtMs !== undefined) this.#retry(channel)
      else channel.live = Promise.resolve(true)
      this.#tell(channel, 'resync')
    }
  }

  #retry(channel: Channel): void {
    this.#subscribe(channel)
    void channel.live.then((live) => {
      if (live) this.#tell(channel, 'resync')
    })
  }

  #tell(channel: Channel | undefined, ...news: Parameters<ChannelListener>): void {
    if (channel === undefined) return
    for (const listener of [...channel.listeners]) listener(...news)
  }
}

function idOf(name: string, kind: ChannelKind): string {
  return kind === 'pattern' ? `pattern ${name}` : name
}
