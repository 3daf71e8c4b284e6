import type { WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import type { WakeUp } from '../rows/snapshot-store.js'
import { channelOf } from '../dialects/names.js'
import { SetMap } from '../../../util/set-map.js'

/** Delivers wake-ups to the waiters in this process. */
export interface Listeners {
  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription
  /** Called when an operation of this process has produced a wake-up. */
  onLocalWakeUp(wakeUp: WakeUp): void
  close(): Promise<void>
}

/**
 * Wakes the waiters in this process when the database has no notifications. A release in this process wakes
 * them at once. Each wake-up is followed by the hint `down`, which reminds the waiters that they must poll to
 * notice releases by other processes.
 */
export class LocalListeners implements Listeners {
  readonly #listenersByChannel = new SetMap<string, (hint: WakeHint) => void>()

  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    const channels = [channelOf({ family, name }), ...(owner === undefined ? [] : [channelOf(topic)])]
    for (const channel of channels) this.#listenersByChannel.add(channel, listener)
    const close = (): void => {
      for (const channel of channels) this.#listenersByChannel.delete(channel, listener)
    }
    return { live: Promise.resolve(false), silent: true, close }
  }

  onLocalWakeUp({ topic, wake: { hint, owner } }: WakeUp): void {
    const channel = channelOf(owner === undefined ? topic : { ...topic, owner })
    for (const listener of this.#listenersByChannel.get(channel)) {
      listener(hint)
      listener('down')
    }
  }

  close(): Promise<void> {
    this.#listenersByChannel.clear()
    return Promise.resolve()
  }
}
