import { systemClock, type Timer } from '../../../../util/clock.js'
import { PortError, type Primaries, type SubscriberEvents, type SubscriberPort } from '../adapter.js'

/** What a sharded subscriber has of an adapter. */
export interface ShardSource extends Primaries {
  /** Opens a subscriber to a primary. */
  open(address: string, events: SubscriberEvents): SubscriberPort
}

/** How often it is looked whether slots have moved. */
const LOOK_MS = 5_000
/** How often while a channel is not heard: its primary may have been replaced. */
const LOOK_SOON_MS = 250

/** A node, and what is heard there. */
interface Node {
  readonly address: string
  readonly port: SubscriberPort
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
  readonly #primaries = new Map<string, Node>()
  /** Where each wanted channel is heard; undefined: nowhere. */
  readonly #wanted = new Map<string, Node | undefined>()
  #timer: Timer | undefined
  /** The look that is planned is one of those that come soon. */
  #soon = false
  #closed = false

  constructor(source: ShardSource, events: SubscriberEvents) {
    this.#source = source
    this.#events = events
  }

  async subscribe(channel: string): Promise<void> {
    if (this.#source.known !== undefined) await this.#source.known()
    const node = this.#settle(channel)
    this.#lookLater()
    try {
      await node.port.subscribe(channel, 'shard')
    } catch (error) {
      // Refused, perhaps by a node that has the slot no more: whoever wants it asks again. A link comes back by itself.
      const lasting = !(error instanceof PortError) || error.kind !== 'connection'
      // It may have moved on to another node meanwhile.
      if (lasting && this.#wanted.get(channel) === node) this.#forget(channel)
      this.#source.refresh()
      throw error
    }
  }

  async unsubscribe(channel: string): Promise<void> {
    const node = this.#wanted.get(channel)
    this.#forget(channel)
    await node?.port.unsubscribe(channel, 'shard')
  }

  check(channel: string): Promise<boolean> {
    // What is heard nowhere is looked after anyhow.
    return this.#wanted.get(channel)?.port.check(channel) ?? Promise.resolve(true)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#timer?.cancel()
    this.#wanted.clear()
    await Promise.all([...this.#primaries.values()].map(({ port }) => port.close()))
  }

  /** Notes the channel at the node that has its slot now. */
  #settle(channel: string): Node {
    const node = this.#at(this.#source.addressOf(channel))
    this.#forget(channel)
    this.#wanted.set(channel, node)
    node.channels.add(channel)
    return node
  }

  #forget(channel: string): void {
    this.#wanted.get(channel)?.channels.delete(channel)
    this.#wanted.delete(channel)
  }

  #at(address: string): Node {
    const known = this.#primaries.get(address)
    if (known !== undefined) return known
    const channels = new Set<string>()
    const port = this.#source.open(address, {
      onMessage: (channel, payload) => {
        this.#events.onMessage(channel, payload)
      },
      onDown: (cause) => {
        node.down = true
        this.#source.refresh()
        this.#events.onDown(cause, [...channels])
        this.#lookLater()
      },
      onResync: (some) => {
        // What the node still refuses may have moved with its slot.
        node.down = some !== undefined
        this.#events.onResync(some?.filter((channel) => channels.has(channel)) ?? [...channels])
      },
    })
    const node: Node = { address, port, channels, down: false }
    this.#primaries.set(address, node)
    return node
  }

  #lookLater(): void {
    if (this.#closed || this.#wanted.size === 0) return
    const soon = this.#anyUnheard()
    // One that is planned is not put off: subscriptions may come quicker than looks.
    if (this.#timer !== undefined && (this.#soon || !soon)) return
    this.#timer?.cancel()
    this.#soon = soon
    this.#timer = systemClock.setTimer(
      soon ? this.#lookNow : this.#askFirst,
      soon ? LOOK_SOON_MS : LOOK_MS,
      false,
    )
  }

  /** A slot may have moved without any command of this process meeting that. The answer is there a little later. */
  readonly #askFirst = (): void => {
    this.#source.refresh()
    this.#soon = true
    this.#timer = systemClock.setTimer(this.#lookNow, LOOK_SOON_MS, false)
  }

  readonly #lookNow = (): void => {
    this.#timer = undefined
    this.#look()
    this.#lookLater()
  }

  #anyUnheard(): boolean {
    for (const node of this.#primaries.values()) if (node.down) return true
    for (const node of this.#wanted.values()) if (node === undefined) return true
    return false
  }

  #look(): void {
    if (this.#anyUnheard()) this.#source.refresh()
    for (const [channel, node] of this.#wanted) {
      const address = this.#source.addressOf(channel)
      if (address !== '' && address !== node?.address) void this.#move(channel, node)
    }
    for (const [address, { channels, port }] of this.#primaries) {
      if (channels.size > 0) continue
      this.#primaries.delete(address)
      void port.close()
    }
  }

  async #move(channel: string, from: Node | undefined): Promise<void> {
    const to = this.#settle(channel)
    void from?.port.unsubscribe(channel, 'shard')
    try {
      await to.port.subscribe(channel, 'shard')
      // What was published in between was heard nowhere.
      if (this.#wanted.get(channel) === to) this.#events.onResync([channel])
    } catch (error) {
      if (this.#wanted.get(channel) !== to) return
      to.channels.delete(channel)
      this.#wanted.set(channel, undefined)
      this.#source.refresh()
      this.#events.onDown(error, [channel])
    }
  }
}
