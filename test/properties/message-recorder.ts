import type { Redis } from 'ioredis'

/** The channel on which a test says that a step is over. */
export const FENCE = 'fence:of:the:test'

/** Every message that a server publishes, step by step. */
export class Listener {
  readonly #subscriber: Redis
  readonly #awaited = new Map<string, (messages: readonly string[]) => void>()
  #arrived: string[] = []
  #fences = 0

  private constructor(subscriber: Redis) {
    this.#subscriber = subscriber
  }

  static async open(publisher: Redis): Promise<Listener> {
    const subscriber = publisher.duplicate()
    const listener = new Listener(subscriber)
    subscriber.on('pmessage', (_pattern, channel: string, payload: string) => {
      if (channel === FENCE) listener.#end(payload)
      else listener.#arrived.push(`${channel} ${payload}`)
    })
    await subscriber.psubscribe('*')
    return listener
  }

  /** The messages of the next step, complete as soon as its fence is published behind them. */
  next(): { readonly fence: string; readonly messages: Promise<readonly string[]> } {
    this.#fences += 1
    const fence = String(this.#fences)
    const messages = new Promise<readonly string[]>((resolve) => this.#awaited.set(fence, resolve))
    return { fence, messages }
  }

  close(): void {
    this.#subscriber.disconnect()
  }

  #end(fence: string): void {
    this.#awaited.get(fence)?.(this.#arrived)
    this.#awaited.delete(fence)
    this.#arrived = []
  }
}
