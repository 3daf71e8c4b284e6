import type { Hint, Subscription, Topic } from '../../../engine/engine.js'

type Listener = (hint: Hint) => void

interface Watch {
  readonly onChange: () => void
  /** There is something to watch. */
  readonly begun: () => void
}

/** Who of this process waits for what: places that are watched tell them, and the session tells all. */
export class Hints {
  readonly #isUp: () => boolean
  readonly #listeners = new Map<string, Set<Listener>>()
  readonly #watched = new Set<string>()

  /** `isUp`: whether anything can be heard now. */
  constructor(isUp: () => boolean) {
    this.#isUp = isUp
  }

  add(topic: Topic, listener: Listener): Subscription {
    const key = keyOf(topic)
    const listeners = this.#listeners.get(key) ?? new Set()
    this.#listeners.set(key, listeners.add(listener))
    // Who comes while there is no connection hears `resync` as soon as there is one.
    const live = this.#isUp() ? Promise.resolve(true) : new Promise<boolean>(() => undefined)
    const close = (): void => {
      listeners.delete(listener)
      if (listeners.size === 0 && this.#listeners.get(key) === listeners) this.#listeners.delete(key)
    }
    return { live, close }
  }

  /** How to watch something for those who wait, who are told once; undefined: nobody waits, or the last watch is still to tell them. */
  watchFor(topic: Topic, what: string): Watch | undefined {
    const key = `${what} ${topic.name}`
    if (!this.#listeners.has(keyOf(topic)) || this.#watched.has(key)) return undefined
    let told = false
    return {
      onChange: () => {
        told = true
        this.#watched.delete(key)
        this.tell(topic)
      },
      // It may have changed before the answer was read.
      begun: () => {
        if (!told) this.#watched.add(key)
      },
    }
  }

  /** A place ended that somebody stood behind. */
  tell(topic: Topic): void {
    const all = keyOf({ family: topic.family, name: topic.name })
    for (const key of new Set([keyOf(topic), all]))
      for (const listener of [...(this.#listeners.get(key) ?? [])]) listener('one')
  }

  /** Something is to be known to everybody. */
  tellAll(hint: 'resync' | 'down'): void {
    for (const listeners of [...this.#listeners.values()])
      for (const listener of [...listeners]) listener(hint)
  }
}

function keyOf({ family, name, owner = '' }: Topic): string {
  return `${family} ${owner} ${name}`
}
