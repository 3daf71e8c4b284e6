import { GlideConnection, type GlideTarget } from './dedicated-connection.ts'
import type { ChannelKind } from '../adapter.ts'
import type { RespReply } from '../shared/resp.ts'
import type {
  SubscriberConnectionHandlers,
  SubscriberConnection,
} from '../../../../engine/subscriptions/subscriber.ts'

const COMMANDS = {
  channel: ['SUBSCRIBE', 'UNSUBSCRIBE'],
  pattern: ['PSUBSCRIBE', 'PUNSUBSCRIBE'],
  shard: ['SSUBSCRIBE', 'SUNSUBSCRIBE'],
} as const

/**
 * A dedicated pub/sub connection. valkey-glide's own pub/sub is unsuitable: it subscribes in the background,
 * does not report disconnects, and subscribes to no channel at all if the server refuses one of them.
 */
export class GlideSubscriberConnection implements SubscriberConnection {
  readonly ready: Promise<unknown>
  readonly #handlers: SubscriberConnectionHandlers
  readonly #connection: GlideConnection

  constructor(resolveTarget: () => Promise<GlideTarget>, handlers: SubscriberConnectionHandlers) {
    this.#handlers = handlers
    const onPush = (reply: RespReply): void => {
      this.#onPush(reply)
    }
    const onDrop = (cause: unknown): void => {
      handlers.onDrop(cause)
    }
    this.#connection = new GlideConnection(resolveTarget, { onPush, onDrop }, isReplyTo)
    this.ready = this.#connection.ready
  }

  subscribe(channel: string, kind: ChannelKind): Promise<unknown> {
    return this.#connection.command([COMMANDS[kind][0], channel])
  }

  async unsubscribe(channel: string, kind: ChannelKind): Promise<void> {
    if (this.#connection.isOpen) await this.#connection.command([COMMANDS[kind][1], channel])
  }

  ping(): Promise<unknown> {
    return this.#connection.command(['PING'])
  }

  close(): void {
    this.#connection.close()
  }

  #onPush(reply: RespReply): void {
    const [kind, ...parts] = Array.isArray(reply) ? (reply as readonly RespReply[]).map(String) : []
    const [first = '', second = '', third = ''] = parts
    if (kind === 'message' || kind === 'smessage') this.#handlers.onMessage(first, second)
    if (kind === 'pmessage') this.#handlers.onMessage(second, third, first)
    if (kind === 'sunsubscribe') this.#handlers.onShardChannelEnded?.(first)
  }
}

/**
 * Distinguishes the reply to a command from a pub/sub message on the same connection. Both can be arrays, but
 * the array of a reply starts with the command's name and channel, or with `pong` for PING.
 */
function isReplyTo([command = '', channel]: readonly string[], reply: RespReply): boolean {
  if (!Array.isArray(reply)) return true
  const [kind, name] = reply as readonly RespReply[]
  if (command === 'PING') return kind === 'pong'
  return kind === command.toLowerCase() && name === channel
}
