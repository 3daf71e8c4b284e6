import type { WakeNotification, Subscription, Topic } from '../../../engine/engine.ts'
import { SetMap } from '../../../util/set-map.ts'

type WakeUpListener = (notification: WakeNotification) => void

interface SharedWatch {
  /** Wakes the waiters, at most once. */
  readonly onChange: () => void
  /**
   * Records that the ZooKeeper watch is active, so that no duplicate is set. Call it after the server has
   * replied to the request that sets the watch.
   */
  readonly markActive: () => void
}

/** Delivers wake-up notifications from watches and session changes to the waiters in this process. */
export class WakeUpDispatcher {
  readonly #isConnected: () => boolean
  readonly #listeners = new SetMap<string, WakeUpListener>()
  readonly #activeWatchKeys = new Set<string>()

  constructor(isConnected: () => boolean) {
    this.#isConnected = isConnected
  }

  add(topic: Topic, listener: WakeUpListener): Subscription {
    const key = toListenerKey(topic)
    this.#listeners.add(key, listener)
    // `live` reports that the subscription is active. If the session is disconnected now, the promise never
    // resolves. The listener is instead woken with a `resync` notification when the session reconnects.
    const live = this.#isConnected() ? Promise.resolve(true) : new Promise<boolean>(() => undefined)
    const close = (): void => {
      this.#listeners.delete(key, listener)
    }
    return { live, close }
  }

  /**
   * Returns the callbacks for a new ZooKeeper watch that wakes the waiters of `topic`. `watchTarget` names
   * the watched znode. Returns undefined if there are no waiters, or if such a watch is already active.
   */
  watchFor(topic: Topic, watchTarget: string): SharedWatch | undefined {
    const key = `${watchTarget} ${topic.name}`
    if (!this.#listeners.has(toListenerKey(topic)) || this.#activeWatchKeys.has(key)) return undefined
    let hasFired = false
    return {
      onChange: () => {
        if (hasFired) return
        hasFired = true
        this.#activeWatchKeys.delete(key)
        this.notify(topic)
      },
      // A watch fires only once. If it fired before `markActive` was called, it is no longer active.
      markActive: () => {
        if (!hasFired) this.#activeWatchKeys.add(key)
      },
    }
  }

  /**
   * Wakes the listeners of this topic, and the listeners that subscribed to the same name without specifying
   * an owner.
   */
  notify(topic: Topic): void {
    const anyOwnerKey = toListenerKey({ family: topic.family, name: topic.name })
    // For a latch, `one` means that it has opened, but a watch also fires when an expired count is removed.
    const notification = topic.family === 'latch' ? 'all' : 'one'
    for (const key of new Set([toListenerKey(topic), anyOwnerKey]))
      for (const listener of this.#listeners.get(key)) listener(notification)
  }

  /** Notifies every listener that the connection was lost or restored. */
  notifyAll(notification: 'resync' | 'down'): void {
    for (const listener of this.#listeners.values()) listener(notification)
  }
}

function toListenerKey({ family, name, owner = '' }: Topic): string {
  return `${family} ${owner} ${name}`
}
