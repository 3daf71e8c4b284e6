import { newDelivery, noteNoEffect, type Delivery } from '../../engine/delivery.js'
import { isForbidden, isUnknown } from './clients/errors.js'
import { PortError, type ClientPort, type RawReply } from './clients/adapter.js'
import { failed } from './errors.js'

type Words = readonly string[]

/** A string key, and what it must hold. */
export interface Held {
  readonly key: string
  readonly value: string
}

/** In the order of preference: Valkey has the one, Redis the other. */
const DELETERS = [
  { name: 'DELIFEQ', words: ({ key, value }: Held): Words => ['DELIFEQ', key, value] },
  { name: 'DELEX', words: ({ key, value }: Held): Words => ['DELEX', key, 'IFEQ', value] },
] as const

/** What commands of the server's own came to. `told`: the message behind them was published. */
export interface Done {
  readonly told: boolean
}

/**
 * Compare-and-delete and compare-and-set by commands that newer servers have of their own, with the outcome of a script
 * that does the same. Whether they are there is asked by name, with the first use; until then, and wherever they do not
 * do it, scripts do.
 */
export class Natives {
  readonly #port: ClientPort
  /** The server's command for a conditional delete; undefined until that is known. */
  #deleter: (typeof DELETERS)[number] | 'none' | undefined
  #canSet = true
  #asking = false

  constructor(port: ClientPort) {
    this.#port = port
  }

  /**
   * Deletes a key that holds the value, and sends a message behind it; undefined: there is no such command.
   * Resolves with undefined if it surely did nothing: the script then says why, as if nothing had been sent. Rejects with
   * `EngineError` only.
   */
  delete(held: Held, message: Words, delivery: Delivery): Promise<Done | undefined> | undefined {
    const deleter = this.#known()
    if (deleter === undefined) return undefined
    const unable = (): void => {
      this.#deleter = 'none'
    }
    return this.#send({ words: deleter.words(held), key: held.key, message, unable }, delivery)
  }

  /** Puts another value with a TTL in the place of the value, if the server has a command for that. */
  set(
    held: Held,
    { value, ttlMs }: { readonly value: string; readonly ttlMs: number },
    { message, delivery }: { readonly message: Words; readonly delivery: Delivery },
  ): Promise<Done | undefined> | undefined {
    if (this.#known() === undefined || !this.#canSet) return undefined
    const words = ['SET', held.key, value, 'IFEQ', held.value, 'PX', String(ttlMs)]
    const unable = (): void => {
      this.#canSet = false
    }
    return this.#send({ words, key: held.key, message, unable }, delivery)
  }

  #known(): (typeof DELETERS)[number] | undefined {
    if (this.#deleter === undefined && !this.#asking) void this.#ask()
    return this.#deleter === 'none' ? undefined : this.#deleter
  }

  async #ask(): Promise<void> {
    this.#asking = true
    try {
      const reply = await this.#port.ask(['COMMAND', 'INFO', ...DELETERS.map(({ name }) => name)])
      this.#deleter = DELETERS.find((_, index) => isThere(reply, index)) ?? 'none'
    } catch (error) {
      // After trouble with the link it is asked again.
      if (!(error instanceof PortError) || error.kind === 'refused') this.#deleter = 'none'
    } finally {
      this.#asking = false
    }
  }

  async #send({ words, key, message, unable }: Sending, delivery: Delivery): Promise<Done | undefined> {
    const doing = this.#port.command(words, key, delivery)
    // In one write with the command, since the waiters would hear of it a round trip later otherwise. Should the key hold
    // something else, one of them looks in vain.
    const telling = this.#port.command(message, key, newDelivery()).then(hasWorked, hasFailed)
    try {
      if (isDone(await doing)) return { told: await telling }
    } catch (error) {
      if (!(error instanceof PortError) || error.outcome === 'unknown') failed(error)
      // One key that holds something else says nothing of the next.
      else if (error.kind === 'refused' && isForGood(error.message)) unable()
    }
    noteNoEffect(delivery)
    return undefined
  }
}

interface Sending {
  readonly words: Words
  readonly key: string
  readonly message: Words
  /** Called when the server will not do it, whoever asks. */
  readonly unable: () => void
}

/** Whether the server does not know the command in this form, or does not let the user have it. */
function isForGood(why: string): boolean {
  return isUnknown(why) || isForbidden(why) || /syntax error|wrong number of arguments/i.test(why)
}

const hasWorked = (): boolean => true
const hasFailed = (): boolean => false

function isDone(reply: RawReply): boolean {
  return reply === 1 || reply === 'OK'
}

function isThere(reply: RawReply, index: number): boolean {
  const entry = Array.isArray(reply) ? (reply as readonly RawReply[])[index] : undefined
  return Array.isArray(entry) && entry.length > 0
}
