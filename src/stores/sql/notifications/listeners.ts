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
 * Wakes the waiters in this process when the database has no notifications. A local release wakes them at
 * once, but they must poll for releases by other processes. After each wake-up, the waiters therefore also
 * receive `down`, which means that notifications are unavailable.
 */
export class LocalListeners implements Listeners {
  readonly #channels = new SetMap<string, (hint: WakeHint) => void>()

  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    const channels = [channelOf({ family, name }), ...(owner === undefined ? [] : [channelOf(topic)])]
    for (const channel of channels) this.#channels.add(channel, listener)
    const close = (): void => {
      for (const channel of channels) this.#channels.delete(channel, listener)
    }
    return { live: Promise.resolve(false), silent: true, close }
  }

  onLocalWakeUp({ topic, wake: { hint, owner } }: WakeUp): void {
    const channel = channelOf(owner === undefined ? topic : { ...topic, owner })
    for (const listener of this.#channels.get(channel)) {
      listener(hint)
      listener('down')
    }
  }

  close(): Promise<void> {
    this.#channels.clear()
    return Promise.resolve()
  }
}
