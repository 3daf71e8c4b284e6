import type { Redis } from 'ioredis'

/** The channel on which the test publishes a marker at the end of each step. */
export const STEP_END_CHANNEL = 'fence:of:the:test'

/** Records every message that a server publishes, grouped by step. */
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

  /** Starts a step. `messages` resolves once `marker` has been published on the step-end channel. */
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
