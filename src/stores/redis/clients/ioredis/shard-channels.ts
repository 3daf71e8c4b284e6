import type { IoredisClient } from './client.ts'

/**
 * The sharded subscriptions of one ioredis connection. When the server ends one, ioredis 6 emits `moved`, and older
 * versions emit an error about their command queue. Neither event names the channel, but ioredis removes it from its
 * own list, so the two lists are compared.
 */
export class ShardChannels {
  readonly #client: IoredisClient
  readonly #onEnded: (channel: string) => void
  readonly #confirmedChannels = new Set<string>()
  #isComparisonDue = false

  constructor(client: IoredisClient, onEnded: (channel: string) => void) {
    this.#client = client
    this.#onEnded = onEnded
    for (const event of ['moved', 'error']) client.on(event, this.#scheduleComparison)
  }

  async subscribe(channel: string): Promise<void> {
    await this.#client.ssubscribe(channel)
    this.#confirmedChannels.add(channel)
  }

  unsubscribe(channel: string): Promise<unknown> {
    this.#confirmedChannels.delete(channel)
    return this.#client.sunsubscribe(channel)
  }

  /** A failover ends all of a node's subscriptions, with one event each. They share a comparison. */
  readonly #scheduleComparison = (): void => {
    if (!this.#isComparisonDue) setImmediate(this.#compare)
    this.#isComparisonDue = true
  }

  readonly #compare = (): void => {
    this.#isComparisonDue = false
    // If a version hides its list, all channels count as ended. Subscribing twice is harmless.
    const { subscriber = false } = this.#client.condition ?? {}
    const remainingChannels = new Set(subscriber === false ? [] : subscriber.channels?.('ssubscribe'))
    for (const channel of this.#confirmedChannels) {
      if (remainingChannels.has(channel)) continue
      this.#confirmedChannels.delete(channel)
      this.#onEnded(channel)
    }
  }
}
