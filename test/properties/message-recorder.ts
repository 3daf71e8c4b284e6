import type { Redis } from 'ioredis'

/** The channel on which a test says that a step is over. */
export const STEP_END_CHANNEL = 'fence:of:the:test'

/** Every message that a server publishes, step by step. */
export class MessageRecorder {
  readonly #subscriber: Redis
  readonly #pendingSteps = new Map<string, (messages: readonly string[]) => void>()
  #messages: string[] = []
  #stepCount = 0

  private constructor(subscriber: Redis) {
    this.#subscriber = subscriber
  }

  static async open(publisher: Redis): Promise<MessageRecorder> {
    const subscriber = publisher.duplicate()
    const listener = new MessageRecorder(subscriber)
    subscriber.on('pmessage', (_pattern, channel: string, payload: string) => {
      if (channel === STEP_END_CHANNEL) listener.#endStep(payload)
      else listener.#messages.push(`${channel} ${payload}`)
    })
    await subscriber.psubscribe('*')
    return listener
  }

  /** The messages of the next step, complete as soon as its fence is published behind them. */
  next(): { readonly marker: string; readonly messages: Promise<readonly string[]> } {
    this.#stepCount += 1
    const marker = String(this.#stepCount)
    const messages = new Promise<readonly string[]>((resolve) => this.#pendingSteps.set(marker, resolve))
    return { marker, messages }
  }

  close(): void {
    this.#subscriber.disconnect()
  }

  #endStep(marker: string): void {
    this.#pendingSteps.get(marker)?.(this.#messages)
    this.#pendingSteps.delete(marker)
    this.#messages = []
  }
}
