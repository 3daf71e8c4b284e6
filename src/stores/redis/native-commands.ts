import { newDelivery, noteNoEffect, type Delivery } from '../../engine/delivery.js'
import { isForbidden, isUnknown } from './clients/errors.js'
import { PortError, type ClientPort, type RawReply } from './clients/adapter.js'
import { translateError } from './errors.js'

type CommandArgs = readonly string[]

/** A string key, and what it must hold. */
export interface ExpectedValue {
  readonly key: string
  readonly value: string
}

/** In the order of preference: Valkey has the one, Redis the other. */
const DELETE_COMMANDS = [
  { name: 'DELIFEQ', words: ({ key, value }: ExpectedValue): CommandArgs => ['DELIFEQ', key, value] },
  { name: 'DELEX', words: ({ key, value }: ExpectedValue): CommandArgs => ['DELEX', key, 'IFEQ', value] },
] as const

/** What commands of the server's own came to. `told`: the message behind them was published. */
export interface NativeResult {
  readonly published: boolean
}

/**
 * Compare-and-delete and compare-and-set by commands that newer servers have of their own, with the outcome of a script
 * that does the same. Whether they are there is asked by name, with the first use; until then, and wherever they do not
 * do it, scripts do.
 */
export class NativeCommands {
  readonly #adapter: ClientPort
  /** The server's command for a conditional delete; undefined until that is known. */
  #deleteCommand: (typeof DELETE_COMMANDS)[number] | 'none' | undefined
  #supportsSetIfEqual = true
  #probing = false

  constructor(adapter: ClientPort) {
    this.#adapter = adapter
  }

  /**
   * Deletes a key that holds the value, and sends a message behind it; undefined: there is no such command.
   * Resolves with undefined if it surely did nothing: the script then says why, as if nothing had been sent. Rejects with
   * `EngineError` only.
   */
  delete(
    expected: ExpectedValue,
    message: CommandArgs,
    delivery: Delivery,
  ): Promise<NativeResult | undefined> | undefined {
    const deleteCommand = this.#supportedDeleteCommand()
    if (deleteCommand === undefined) return undefined
    const unable = (): void => {
      this.#deleteCommand = 'none'
    }
    return this.#send(
      {
        command: deleteCommand.words(expected),
        key: expected.key,
        publishCommand: message,
        onUnsupported: unable,
      },
      delivery,
    )
  }

  /** Puts another value with a TTL in the place of the value, if the server has a command for that. */
  set(
    expected: ExpectedValue,
    { value, ttlMs }: { readonly value: string; readonly ttlMs: number },
    { message, delivery }: { readonly message: CommandArgs; readonly delivery: Delivery },
  ): Promise<NativeResult | undefined> | undefined {
    if (this.#supportedDeleteCommand() === undefined || !this.#supportsSetIfEqual) return undefined
    const words = ['SET', expected.key, value, 'IFEQ', expected.value, 'PX', String(ttlMs)]
    const unable = (): void => {
      this.#supportsSetIfEqual = false
    }
    return this.#send(
      { command: words, key: expected.key, publishCommand: message, onUnsupported: unable },
      delivery,
    )
  }

  #supportedDeleteCommand(): (typeof DELETE_COMMANDS)[number] | undefined {
    if (this.#deleteCommand === undefined && !this.#probing) void this.#probe()
    return this.#deleteCommand === 'none' ? undefined : this.#deleteCommand
  }

  async #probe(): Promise<void> {
    this.#probing = true
    try {
      const reply = await this.#adapter.ask(['COMMAND', 'INFO', ...DELETE_COMMANDS.map(({ name }) => name)])
      this.#deleteCommand = DELETE_COMMANDS.find((_, index) => isCommandListed(reply, index)) ?? 'none'
    } catch (error) {
      // After trouble with the link it is asked again.
      if (!(error instanceof PortError) || error.kind === 'refused') this.#deleteCommand = 'none'
    } finally {
      this.#probing = false
    }
  }

  async #send(
    { command: words, key, publishCommand: message, onUnsupported: unable }: NativeRequest,
    delivery: Delivery,
  ): Promise<NativeResult | undefined> {
    const reply = this.#adapter.command(words, key, delivery)
    // In one write with the command, since the waiters would hear of it a round trip later otherwise. Should the key hold
    // something else, one of them looks in vain.
    const published = this.#adapter.command(message, key, newDelivery()).then(returnTrue, returnFalse)
    try {
      if (isApplied(await reply)) return { published: await published }
    } catch (error) {
      if (!(error instanceof PortError) || error.outcome === 'unknown') translateError(error)
      // One key that holds something else says nothing of the next.
      else if (error.kind === 'refused' && isPermanentRefusal(error.message)) unable()
    }
    noteNoEffect(delivery)
    return undefined
  }
}

interface NativeRequest {
  readonly command: CommandArgs
  readonly key: string
  readonly publishCommand: CommandArgs
  /** Called when the server will not do it, whoever asks. */
  readonly onUnsupported: () => void
}

/** Whether the server does not know the command in this form, or does not let the user have it. */
function isPermanentRefusal(message: string): boolean {
  return isUnknown(message) || isForbidden(message) || /syntax error|wrong number of arguments/i.test(message)
}

const returnTrue = (): boolean => true
const returnFalse = (): boolean => false

function isApplied(reply: RawReply): boolean {
  return reply === 1 || reply === 'OK'
}

function isCommandListed(reply: RawReply, index: number): boolean {
  const entry = Array.isArray(reply) ? (reply as readonly RawReply[])[index] : undefined
  return Array.isArray(entry) && entry.length > 0
}
