import type { WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import { SetMap } from '../../../util/set-map.js'

type Listener = (hint: WakeHint) => void

interface SharedWatch {
  readonly onChange: () => void
  /** Call this once the server has set the watch. */
  readonly markActive: () => void
}

/** Delivers wake-up notifications from watches and session changes to the waiters in this process. */
export class WakeUps {
  readonly #isConnected: () => boolean
  readonly #listeners = new SetMap<string, Listener>()
  readonly #activeWatchKeys = new Set<string>()

  constructor(isConnected: () => boolean) {
    this.#isConnected = isConnected
  }

  add(topic: Topic, listener: Listener): Subscription {
    const key = keyOf(topic)
    this.#listeners.add(key, listener)
    // A listener that subscribes while disconnected receives `resync` after the reconnect.
    const live = this.#isConnected() ? Promise.resolve(true) : new Promise<boolean>(() => undefined)
    const close = (): void => {
      this.#listeners.delete(key, listener)
    }
    return { live, close }
  }

  /**
   * Returns the callbacks for a watch on `target` that wakes the topic's waiters. Returns undefined if no
   * watch is needed, because there are no waiters or an earlier watch has not fired yet.
   */
  watchFor(topic: Topic, target: string): SharedWatch | undefined {
    const key = `${target} ${topic.name}`
    if (!this.#listeners.has(keyOf(topic)) || this.#activeWatchKeys.has(key)) return undefined
    let hasFired = false
    return {
      onChange: () => {
        hasFired = true
        this.#activeWatchKeys.delete(key)
        this.notify(topic)
      },
      // The watch may have fired before the caller saw the reply.
      markActive: () => {
        if (!hasFired) this.#activeWatchKeys.add(key)
      },
    }
  }

  /**
   * Wakes the listeners of this topic. Also wakes the listeners that subscribed to the same name for any
   * owner.
   */
  notify(topic: Topic): void {
    const sharedKey = keyOf({ family: topic.family, name: topic.name })
    for (const key of new Set([keyOf(topic), sharedKey]))
      for (const listener of this.#listeners.get(key)) listener('one')
  }

  /** Notifies every listener that the connection was lost or restored. */
  notifyAll(hint: 'resync' | 'down'): void {
    for (const listener of this.#listeners.values()) listener(hint)
  }
}

function keyOf({ family, name, owner = '' }: Topic): string {
  return `${family} ${owner} ${name}`
}
