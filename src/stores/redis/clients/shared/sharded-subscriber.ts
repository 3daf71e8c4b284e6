import { systemClock, type Timer } from '../../../../util/clock.ts'
import {
  AdapterError,
  type PrimaryLocator,
  type SubscriberEvents,
  type SubscriberAdapter,
} from '../adapter.ts'

/** What a {@link ShardedSubscriber} needs from an adapter. */
export interface ShardSource extends PrimaryLocator {
  /** Opens a subscriber to a primary. */
  open(address: string, events: SubscriberEvents): SubscriberAdapter
}

/** How often to check whether slots have moved. */
const SLOT_POLL_MS = 5_000
/**
 * How often to check the slot map while a subscription is interrupted, since the channel's primary may have
 * been replaced.
 */
const FAST_SLOT_POLL_MS = 250

/** A primary, with its subscriber and the channels assigned to it. */
interface ShardNode {
  readonly address: string
  readonly subscriber: SubscriberAdapter
  readonly channels: Set<string>
  down: boolean
}

/**
 * Subscribes to each sharded channel on the primary that serves its slot. A subscription ends when its slot
 * moves or its primary fails, so the slot map is polled and channels are resubscribed on their new primary.
 */
export class ShardedSubscriber implements SubscriberAdapter {
  readonly #source: ShardSource
  readonly #events: SubscriberEvents
  readonly #primaries = new Map<string, ShardNode>()
  /** The node of each requested channel, or undefined if resubscribing failed and has to be retried. */
  readonly #nodeByChannel = new Map<string, ShardNode | undefined>()
  #timer: Timer | undefined
  /** Whether the next check of the slot map is scheduled with the short interval, `FAST_SLOT_POLL_MS`. */
  #isFastPoll = false
  #closed = false

  constructor(source: ShardSource, events: SubscriberEvents) {
    this.#source = source
    this.#events = events
  }

  async subscribe(channel: string): Promise<void> {
    if (this.#source.load !== undefined) await this.#source.load()
    const node = this.#assignChannel(channel)
    this.#schedulePoll()
    try {
      await node.subscriber.subscribe(channel, 'shard')
    } catch (error) {
      // If the server refused the subscription, perhaps because the slot has moved, forget the channel; the
      // caller must subscribe again. After a connection error, keep the channel, because the node's
      // subscriber reconnects automatically.
      const isPermanent = !(error instanceof AdapterError) || error.kind !== 'connection'
      // Keep the channel if it was assigned to another node while the subscription was pending.
      if (isPermanent && this.#nodeByChannel.get(channel) === node) this.#forgetChannel(channel)
      this.#source.refresh()
      throw error
    }
  }

  async unsubscribe(channel: string): Promise<void> {
    const node = this.#nodeByChannel.get(channel)
    this.#forgetChannel(channel)
    await node?.subscriber.unsubscribe(channel, 'shard')
  }

  check(channel: string): Promise<boolean> {
    // A channel that is not assigned to a node is reported as healthy, because the next check of the slot map
    // resubscribes it anyway.
    return this.#nodeByChannel.get(channel)?.subscriber.check(channel) ?? Promise.resolve(true)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#timer?.cancel()
    this.#nodeByChannel.clear()
    await Promise.all([...this.#primaries.values()].map(({ subscriber }) => subscriber.close()))
  }

  /** Assigns the channel to the node that currently serves its slot. */
  #assignChannel(channel: string): ShardNode {
    const node = this.#nodeAt(this.#source.addressOf(channel))
    this.#forgetChannel(channel)
    this.#nodeByChannel.set(channel, node)
    node.channels.add(channel)
    return node
  }

  #forgetChannel(channel: string): void {
    this.#nodeByChannel.get(channel)?.channels.delete(channel)
    this.#nodeByChannel.delete(channel)
  }

  #nodeAt(address: string): ShardNode {
    const existingNode = this.#primaries.get(address)
    if (existingNode !== undefined) return existingNode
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
      onResync: (restoredChannels) => {
        // `restoredChannels` is undefined if all channels were resubscribed. Otherwise it lists the ones that
        // were, and the node stays marked as down because it refused the rest.
        node.down = restoredChannels !== undefined
        this.#events.onResync(restoredChannels?.filter((channel) => channels.has(channel)) ?? [...channels])
      },
      onShardChannelEnded: (channel) => {
        this.#interruptChannel(channel, node, new Error(`The server ended the subscription to ${channel}`))
      },
    })
    const node: ShardNode = { address, subscriber, channels, down: false }
    this.#primaries.set(address, node)
    return node
  }

  #schedulePoll(): void {
    if (this.#closed || this.#nodeByChannel.size === 0) return
    const needsFastPoll = this.#hasInterruptedChannel()
    // Keep an already scheduled check of the slot map, unless a fast check has to replace a slow one. If
    // every subscription restarted the timer, the check might never run.
    if (this.#timer !== undefined && (this.#isFastPoll || !needsFastPoll)) return
    this.#timer?.cancel()
    this.#isFastPoll = needsFastPoll
    this.#timer = systemClock.setTimer(
      needsFastPoll ? this.#poll : this.#refreshThenPoll,
      needsFastPoll ? FAST_SLOT_POLL_MS : SLOT_POLL_MS,
      false,
    )
  }

  /**
   * Requests a new slot map and, after a short delay for the reply, checks which channels have moved. The
   * refresh is needed because a slot can move without this process receiving a redirection.
   */
  readonly #refreshThenPoll = (): void => {
    this.#source.refresh()
    this.#isFastPoll = true
    this.#timer = systemClock.setTimer(this.#poll, FAST_SLOT_POLL_MS, false)
  }

  readonly #poll = (): void => {
    this.#timer = undefined
    this.#resubscribeMovedChannels()
    this.#schedulePoll()
  }

  #hasInterruptedChannel(): boolean {
    for (const node of this.#primaries.values()) if (node.down) return true
    for (const node of this.#nodeByChannel.values()) if (node === undefined) return true
    return false
  }

  #resubscribeMovedChannels(): void {
    if (this.#hasInterruptedChannel()) this.#source.refresh()
    for (const [channel, node] of this.#nodeByChannel) {
      const address = this.#source.addressOf(channel)
      if (address !== '' && address !== node?.address) void this.#moveChannel(channel, node)
    }
    for (const [address, { channels, subscriber }] of this.#primaries) {
      if (channels.size > 0) continue
      this.#primaries.delete(address)
      void subscriber.close()
    }
  }

  async #moveChannel(channel: string, oldNode: ShardNode | undefined): Promise<void> {
    const newNode = this.#assignChannel(channel)
    void oldNode?.subscriber.unsubscribe(channel, 'shard')
    try {
      await newNode.subscriber.subscribe(channel, 'shard')
      // Messages that were published while the channel moved to its new node are lost. `onResync` makes the
      // channel's waiters check the current state again.
      if (this.#nodeByChannel.get(channel) === newNode) this.#events.onResync([channel])
    } catch (error) {
      // After a connection error, the node's subscriber would keep restoring a channel that it no longer serves.
      if (this.#nodeByChannel.get(channel) === newNode) void newNode.subscriber.unsubscribe(channel, 'shard')
      this.#interruptChannel(channel, newNode, error)
    }
  }

  /** Takes the channel from `node`, if it is still there. The next check of the slot map subscribes to it again. */
  #interruptChannel(channel: string, node: ShardNode, cause: unknown): void {
    if (this.#nodeByChannel.get(channel) !== node) return
    node.channels.delete(channel)
    this.#nodeByChannel.set(channel, undefined)
    this.#source.refresh()
    this.#events.onDown(cause, [channel])
    this.#schedulePoll()
  }
}
