import {
  Subscriber,
  type LinkErrors,
  type LinkHandlers,
  type OpenLink,
  type SubscriberLink,
} from '../../../../engine/subscriptions/subscriber.js'
import type { SubscriberEvents } from '../../../../engine/subscriptions/subscriber-adapter.js'
import { replyCode, subscriberClosed, toPortError } from '../errors.js'
import type { ChannelKind } from '../adapter.js'
import { HangUpError } from './probes.js'

const ERRORS: LinkErrors = {
  refused: (error) => replyCode(error) !== undefined,
  told: (error) => toPortError({ error, unbroken: false, cluster: false }),
  closed: subscriberClosed,
}

/** Keeps channels subscribed over links of a client for Redis. */
export function redisSubscriber(open: OpenLink, events: SubscriberEvents): Subscriber {
  return new Subscriber(open, events, ERRORS)
}

/** The first hang-up raises the suspicion. The others confirm it, each on a connection that has answered PING. */
const MAX_HANG_UPS = 3

/** By client, how many connections in a row were closed upon their first SUBSCRIBE. */
const hangUps = new WeakMap<object, number>()

/**
 * Stops opening subscriber connections for a client whose server answers SUBSCRIBE by closing the connection, as
 * twemproxy does. Waiters then poll. Not for clusters, where one failing node says nothing about the others.
 */
export function unlessHangingUp(client: object, open: OpenLink): OpenLink {
  return (handlers) => {
    if ((hangUps.get(client) ?? 0) >= MAX_HANG_UPS) throw new HangUpError('SUBSCRIBE')
    return new WatchedLink(client, open, handlers)
  }
}

class WatchedLink implements SubscriberLink {
  readonly ready: Promise<unknown>
  readonly #client: object
  readonly #link: SubscriberLink
  /** The state of this connection's first SUBSCRIBE. */
  #first: 'unsent' | 'sent' | 'settled' = 'unsent'

  constructor(client: object, open: OpenLink, handlers: LinkHandlers) {
    this.#client = client
    this.#link = open({
      onMessage: handlers.onMessage.bind(handlers),
      onDrop: (cause) => {
        if (this.#first === 'sent') hangUps.set(client, (hangUps.get(client) ?? 0) + 1)
        this.#first = 'settled'
        handlers.onDrop(cause)
      },
    })
    // A load balancer without a server also accepts connections and closes them, but does not answer PING.
    const { ready } = this.#link
    this.ready = hangUps.has(client) ? ready.then(() => this.ping().catch(unlessReply)) : ready
  }

  async subscribe(channel: string, kind: ChannelKind): Promise<void> {
    if (this.#first === 'unsent' && kind === 'channel') this.#first = 'sent'
    try {
      await this.#link.subscribe(channel, kind)
      this.#answered()
    } catch (error) {
      if (replyCode(error) !== undefined) this.#answered()
      throw error
    }
  }

  unsubscribe(channel: string, kind: ChannelKind): Promise<unknown> {
    return this.#link.unsubscribe(channel, kind)
  }

  ping(): Promise<unknown> {
    return this.#link.ping()
  }

  close(): void {
    // Some clients report this as a drop.
    this.#first = 'settled'
    this.#link.close()
  }

  #answered(): void {
    this.#first = 'settled'
    hangUps.delete(this.#client)
  }
}

function unlessReply(error: unknown): void {
  if (replyCode(error) === undefined) throw error
}
