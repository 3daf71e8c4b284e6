import type { WakeNotification, Subscription, Topic } from '../../../engine/engine.ts'
import type { WakeUp } from '../rows/snapshot-store.ts'
import { channelOf } from '../dialects/names.ts'
import { SetMap } from '../../../util/set-map.ts'

/** Delivers wake-ups to the waiters in this process. */
export interface Listeners {
  add(topic: Topic, listener: (notification: WakeNotification) => void): Subscription
  /** Called when an operation in this process, such as a release, needs to wake waiters. */
  onLocalWakeUp(wakeUp: WakeUp): void
  close(): Promise<void>
}

/**
 * Wakes the waiters in this process on a database without LISTEN/NOTIFY. Only a release in this process can
 * wake them. After each wake-up, the waiters also receive the status `down` (notifications are unavailable),
 * so that they keep polling for releases by other processes.
 */
export class LocalListeners implements Listeners {
  readonly #listenersByChannel = new SetMap<string, (notification: WakeNotification) => void>()

  add(topic: Topic, listener: (notification: WakeNotification) => void): Subscription {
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
