import { systemClock, type Timer } from '../../../../util/clock.js'
import { AdapterError, type PrimaryLocator, type SubscriberEvents, type SubscriberPort } from '../adapter.js'

/** What a sharded subscriber has of an adapter. */
export interface ShardSource extends PrimaryLocator {
  /** Opens a subscriber to a primary. */
  open(address: string, events: SubscriberEvents): SubscriberPort
}

/** How often it is looked whether slots have moved. */
const SLOT_POLL_MS = 5_000
/** How often while a channel is not heard: its primary may have been replaced. */
const FAST_SLOT_POLL_MS = 250

/** A node, and what is heard there. */
interface ShardNode {
  readonly address: string
  readonly subscriber: SubscriberPort
  readonly channels: Set<string>
  down: boolean
}

/**
 * Sharded channels: each is heard on the node that has its slot, and follows it. The server ends a subscription whose
 * slot moves away, and a primary that dies takes its own along, so that the slots are looked at again and again.
 */
export class ShardedSubscriber implements SubscriberPort {
  readonly #source: ShardSource
  readonly #events: SubscriberEvents
  readonly #primaries = new Map<string, ShardNode>()
  /** Where each wanted channel is heard; undefined: nowhere. */
  readonly #nodeByChannel = new Map<string, ShardNode | undefined>()
  #timer: Timer | undefined
  /** The look that is planned is one of those that come soon. */
  #isFastPoll = false
  #closed = false

  constructor(source: ShardSource, events: SubscriberEvents) {
    this.#source = source
    this.#events = events
  }

  async subscribe(channel: string): Promise<void> {
    if (this.#source.load !== undefined) await this.#source.load()
    const node = this.#assign(channel)
    this.#schedulePoll()
    try {
      await node.subscriber.subscribe(channel, 'shard')
    } catch (error) {
      // Refused, perhaps by a node that has the slot no more: whoever wants it asks again. A link comes back by itself.
      const isPermanent = !(error instanceof AdapterError) || error.kind !== 'connection'
      // It may have moved on to another node meanwhile.
      if (isPermanent && this.#nodeByChannel.get(channel) === node) this.#forget(channel)
      this.#source.refresh()
      throw error
    }
  }

  async unsubscribe(channel: string): Promise<void> {
    const node = this.#nodeByChannel.get(channel)
    this.#forget(channel)
    await node?.subscriber.unsubscribe(channel, 'shard')
  }

  check(channel: string): Promise<boolean> {
    // What is heard nowhere is looked after anyhow.
    return this.#nodeByChannel.get(channel)?.subscriber.check(channel) ?? Promise.resolve(true)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#timer?.cancel()
    this.#nodeByChannel.clear()
    await Promise.all([...this.#primaries.values()].map(({ subscriber }) => subscriber.close()))
  }

  /** Notes the channel at the node that has its slot now. */
  #assign(channel: string): ShardNode {
    const node = this.#nodeAt(this.#source.addressOf(channel))
    this.#forget(channel)
    this.#nodeByChannel.set(channel, node)
    node.channels.add(channel)
    return node
  }

  #forget(channel: string): void {
    this.#nodeByChannel.get(channel)?.channels.delete(channel)
    this.#nodeByChannel.delete(channel)
  }

  #nodeAt(address: string): ShardNode {
    const existing = this.#primaries.get(address)
    if (existing !== undefined) return existing
    const channels = new Set<string>()
    const subscriber = this.#source.open(address, {
      onMessage: (channel, payload) => {
        this.#events.onMessage(channel, payload)
      },
      onDown: (cause) => {
        node.down = true
        this.#source.refresh()
        this.#events.onDown(cause, [...channels])
        this.#schedulePoll()
      },
      onResync: (restored) => {
        // What the node still refuses may have moved with its slot.
        node.down = restored !== undefined
        this.#events.onResync(restored?.filter((channel) => channels.has(channel)) ?? [...channels])
      },
    })
    const node: ShardNode = { address, subscriber, channels, down: false }
    this.#primaries.set(address, node)
    return node
  }

  #schedulePoll(): void {
    if (this.#closed || this.#nodeByChannel.size === 0) return
    const isFast = this.#hasInterruptedChannel()
    // One that is planned is not put off: subscriptions may come quicker than looks.
    if (this.#timer !== undefined && (this.#isFastPoll || !isFast)) return
    this.#timer?.cancel()
    this.#isFastPoll = isFast
    this.#timer = systemClock.setTimer(
      isFast ? this.#poll : this.#refreshThenPoll,
      isFast ? FAST_SLOT_POLL_MS : SLOT_POLL_MS,
      false,
    )
  }

  /** A slot may have moved without any command of this process meeting that. The answer is there a little later. */
  readonly #refreshThenPoll = (): void => {
    this.#source.refresh()
    this.#isFastPoll = true
    this.#timer = systemClock.setTimer(this.#poll, FAST_SLOT_POLL_MS, false)
  }

  readonly #poll = (): void => {
    this.#timer = undefined
    this.#followSlots()
    this.#schedulePoll()
  }

  #hasInterruptedChannel(): boolean {
    for (const node of this.#primaries.values()) if (node.down) return true
    for (const node of this.#nodeByChannel.values()) if (node === undefined) return true
    return false
  }

  #followSlots(): void {
    if (this.#hasInterruptedChannel()) this.#source.refresh()
    for (const [channel, node] of this.#nodeByChannel) {
      const address = this.#source.addressOf(channel)
      if (address !== '' && address !== node?.address) void this.#move(channel, node)
    }
    for (const [address, { channels, subscriber }] of this.#primaries) {
      if (channels.size > 0) continue
      this.#primaries.delete(address)
      void subscriber.close()
    }
  }

  async #move(channel: string, from: ShardNode | undefined): Promise<void> {
    const to = this.#assign(channel)
    void from?.subscriber.unsubscribe(channel, 'shard')
    try {
      await to.subscriber.subscribe(channel, 'shard')
      // What was published in between was heard nowhere.
      if (this.#nodeByChannel.get(channel) === to) this.#events.onResync([channel])
    } catch (error) {
      if (this.#nodeByChannel.get(channel) !== to) return
      to.channels.delete(channel)
      this.#nodeByChannel.set(channel, undefined)
      this.#source.refresh()
      this.#events.onDown(error, [channel])
    }
  }
}
