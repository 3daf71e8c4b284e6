/** What the subscriptions of a process need of a link for messages, whatever database it leads to. */

/** What a subscriber link reports. */
export interface SubscriberEvents {
  /** A message on a subscribed channel, or on one that fits a subscribed pattern. */
  onMessage(channel: string, payload: string, pattern?: string): void
  /** The link was re-established and every channel, or these, subscribed again: messages may have been missed. */
  onResync(channels?: readonly string[]): void
  /** The link is down or a channel could not be subscribed; waiters, or those of these channels, must rely on polling until `onResync`. */
  onDown(cause: unknown, channels?: readonly string[]): void
}

/** What is subscribed: one channel, all whose names fit a glob pattern, or a channel of the slot that its name falls into. */
export type ChannelKind = 'channel' | 'pattern' | 'shard'

/** A connection of our own that only subscribes. */
export interface SubscriberAdapter {
  /**
   * Resolves when the server has confirmed; rejects when it refused (ACL) or the link failed. After a
   * failed link the channel stays wanted until {@link unsubscribe}: the next `onResync` includes it.
   */
  subscribe(channel: string, kind?: ChannelKind): Promise<void>
  /** Best effort; never rejects. */
  unsubscribe(channel: string, kind?: ChannelKind): Promise<void>
  /**
   * Asks over the link that this channel is heard on, which may be dead without a word. False: there was no answer, and
   * another link is opened: `onDown` and `onResync` tell of that. Never rejects.
   */
  check(channel: string): Promise<boolean>
  /** Closes the connection, if it is ours. Never rejects. */
  close(): Promise<void>
}
