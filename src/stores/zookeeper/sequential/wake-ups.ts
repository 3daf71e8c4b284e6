import type { Hint, Subscription, Topic } from '../../../engine/engine.js'

type Listener = (hint: Hint) => void

interface SharedWatch {
  readonly onChange: () => void
  /** There is something to watch. */
  readonly markActive: () => void
}

/** Who of this process waits for what: places that are watched tell them, and the session tells all. */
export class WakeUps {
  readonly #isConnected: () => boolean
  readonly #listeners = new Map<string, Set<Listener>>()
  readonly #watched = new Set<string>()

  /** `isUp`: whether anything can be heard now. */
  constructor(isConnected: () => boolean) {
    this.#isConnected = isConnected
  }

  add(topic: Topic, listener: Listener): Subscription {
    const key = keyOf(topic)
    const listeners = this.#listeners.get(key) ?? new Set()
    this.#listeners.set(key, listeners.add(listener))
    // Who comes while there is no connection hears `resync` as soon as there is one.
    const live = this.#isConnected() ? Promise.resolve(true) : new Promise<boolean>(() => undefined)
    const close = (): void => {
      listeners.delete(listener)
      if (listeners.size === 0 && this.#listeners.get(key) === listeners) this.#listeners.delete(key)
    }
    return { live, close }
  }

  /** How to watch something for those who wait, who are told once; undefined: nobody waits, or the last watch is still to tell them. */
  watchFor(topic: Topic, target: string): SharedWatch | undefined {
    const key = `${target} ${topic.name}`
    if (!this.#listeners.has(keyOf(topic)) || this.#watched.has(key)) return undefined
    let fired = false
    return {
      onChange: () => {
        fired = true
        this.#watched.delete(key)
        this.notify(topic)
      },
      // It may have changed before the answer was read.
      markActive: () => {
        if (!fired) this.#watched.add(key)
      },
    }
  }

  /** A place ended that somebody stood behind. */
  notify(topic: Topic): void {
    const sharedKey = keyOf({ family: topic.family, name: topic.name })
    for (const key of new Set([keyOf(topic), sharedKey]))
      for (const listener of [...(this.#listeners.get(key) ?? [])]) listener('one')
  }

  /** Something is to be known to everybody. */
  notifyAll(hint: 'resync' | 'down'): void {
    for (const listeners of [...this.#listeners.values()])
      for (const listener of [...listeners]) listener(hint)
  }
}

function keyOf({ family, name, owner = '' }: Topic): string {
  return `${family} ${owner} ${name}`
}
