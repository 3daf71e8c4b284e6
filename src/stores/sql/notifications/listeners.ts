import type { WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import type { WakeUp } from '../rows/snapshot-store.js'
import { channelOf } from '../dialects/names.js'

/** Delivers wake-ups to the waiters in this process. */
export interface Listeners {
  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription
  /** Called when an operation of this process has produced a wake-up. */
  onLocalWakeUp(wakeUp: WakeUp): void
  close(): Promise<void>
}

/**
 * Used when there are no database notifications. Waiters poll, but this engine's own operations wake them at once.
 * Each wake-up is followed by `down`, so that they keep polling.
 */
export class LocalListeners implements Listeners {
  readonly #channels = new Map<string, Set<(hint: WakeHint) => void>>()

  add(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    const channels = [channelOf({ family, name }), ...(owner === undefined ? [] : [channelOf(topic)])]
    for (const channel of channels)
      this.#channels.set(channel, (this.#channels.get(channel) ?? new Set()).add(listener))
    const close = (): void => {
      for (const channel of channels) this.#remove(channel, listener)
    }
    return { live: Promise.resolve(false), silent: true, close }
  }

  onLocalWakeUp({ topic, wake: { hint, owner } }: WakeUp): void {
    const channel = channelOf(owner === undefined ? topic : { ...topic, owner })
    for (const listener of [...(this.#channels.get(channel) ?? [])]) {
      listener(hint)
      listener('down')
    }
  }

  close(): Promise<void> {
    this.#channels.clear()
    return Promise.resolve()
  }

  #remove(channel: string, listener: (hint: WakeHint) => void): void {
    const listeners = this.#channels.get(channel)
    listeners?.delete(listener)
    if (listeners?.size === 0) this.#channels.delete(channel)
  }
}
