import { GlideLink, type Found } from './dedicated-connection.js'
import type { ChannelKind } from '../adapter.js'
import type { Reply } from '../shared/resp.js'
import type { LinkHandlers, SubscriberLink } from '../../../../engine/subscriptions/subscriber.js'

const WORDS = {
  channel: ['SUBSCRIBE', 'UNSUBSCRIBE'],
  pattern: ['PSUBSCRIBE', 'PUNSUBSCRIBE'],
  shard: ['SSUBSCRIBE', 'SUNSUBSCRIBE'],
} as const

/**
 * A connection of our own for messages. The library's own would do its subscribing some time later, tell nobody when a
 * link was down meanwhile, and get no channel at all where the server refuses a single one.
 */
export class GlideSubscriberLink implements SubscriberLink {
  readonly ready: Promise<unknown>
  readonly #handlers: LinkHandlers
  readonly #link: GlideLink

  constructor(find: () => Promise<Found>, handlers: LinkHandlers) {
    this.#handlers = handlers
    const onPush = (reply: Reply): void => {
      this.#hear(reply)
    }
    const onDrop = (cause: unknown): void => {
      handlers.onDrop(cause)
    }
    this.#link = new GlideLink(find, { onPush, onDrop }, isAnswer)
    this.ready = this.#link.ready
  }

  subscribe(channel: string, kind: ChannelKind): Promise<unknown> {
    return this.#link.command([WORDS[kind][0], channel])
  }

  async unsubscribe(channel: string, kind: ChannelKind): Promise<void> {
    if (this.#link.isOpen) await this.#link.command([WORDS[kind][1], channel])
  }

  ping(): Promise<unknown> {
    return this.#link.command(['PING'])
  }

  close(): void {
    this.#link.close()
  }

  #hear(reply: Reply): void {
    const [kind, ...parts] = Array.isArray(reply) ? (reply as readonly Reply[]).map(String) : []
    const [first = '', second = '', third = ''] = parts
    if (kind === 'message' || kind === 'smessage') this.#handlers.onMessage(first, second)
    if (kind === 'pmessage') this.#handlers.onMessage(second, third, first)
    if (kind === 'sunsubscribe') this.#giveUp(first)
  }

  /** The server has ended a subscription by itself: its slot has moved. */
  #giveUp(channel: string): void {
    this.#link.close()
    this.#handlers.onDrop(new Error(`The server ended the subscription of ${channel}`))
  }
}

/** What is subscribed is confirmed by name; anything else in a list is news. */
function isAnswer([word = '', channel]: readonly string[], reply: Reply): boolean {
  if (!Array.isArray(reply)) return true
  const [kind, name] = reply as readonly Reply[]
  if (word === 'PING') return kind === 'pong'
  return kind === word.toLowerCase() && name === channel
}
