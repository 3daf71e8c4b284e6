import { newDelivery, recordNoEffect, type Delivery } from '../../engine/delivery.js'
import { isPermissionError, isUnknownCommand } from './clients/errors.js'
import { AdapterError, type ClientAdapter, type RawReply } from './clients/adapter.js'
import { translateError } from './errors.js'

type CommandArgs = readonly string[]

/** A string key and the value that it must have for a conditional command to apply. */
export interface ExpectedValue {
  readonly key: string
  readonly value: string
}

/** Compare-and-delete commands in order of preference. Valkey has DELIFEQ, and Redis has DELEX. */
const DELETE_COMMANDS = [
  { name: 'DELIFEQ', command: ({ key, value }: ExpectedValue): CommandArgs => ['DELIFEQ', key, value] },
  { name: 'DELEX', command: ({ key, value }: ExpectedValue): CommandArgs => ['DELEX', key, 'IFEQ', value] },
] as const

/** The result of a native command that was applied. `published` is whether the waiters were notified. */
export interface NativeResult {
  readonly published: boolean
}

/**
 * Uses the compare-and-delete and compare-and-set commands of newer servers in place of the equivalent Lua
 * scripts. The first call sends COMMAND INFO to find out whether the server has these commands. Callers use
 * the scripts until that reply arrives, or if the commands are missing.
 */
export class NativeCommands {
  readonly #adapter: ClientAdapter
  /** The server's compare-and-delete command, or undefined until the probe completes. */
  #deleteCommand: (typeof DELETE_COMMANDS)[number] | 'none' | undefined
  #supportsSetIfEqual = true
  #isProbing = false

  constructor(adapter: ClientAdapter) {
    this.#adapter = adapter
  }

  /**
   * Deletes the key if it has the expected value, and sends `publishCommand` to wake the waiters.
   *
   * Returns undefined, rather than a promise, if the server has no compare-and-delete command. The promise
   * resolves to undefined if the key was certainly not deleted. The caller then runs the Lua script to find
   * out why. Rejects only with `EngineError`.
   */
  delete(
    expected: ExpectedValue,
    publishCommand: CommandArgs,
    delivery: Delivery,
  ): Promise<NativeResult | undefined> | undefined {
    const deleteCommand = this.#supportedDeleteCommand()
    if (deleteCommand === undefined) return undefined
    const onUnsupported = (): void => {
      this.#deleteCommand = 'none'
    }
    return this.#send(
      {
        command: deleteCommand.command(expected),
        key: expected.key,
        publishCommand,
        onUnsupported,
      },
      delivery,
    )
  }

  /**
   * Sets a new value and TTL if the key has the expected value. The result has the same meaning as that of
   * {@link delete}.
   */
  set(
    expected: ExpectedValue,
    { value, ttlMs }: { readonly value: string; readonly ttlMs: number },
    { message, delivery }: { readonly message: CommandArgs; readonly delivery: Delivery },
  ): Promise<NativeResult | undefined> | undefined {
    if (this.#supportedDeleteCommand() === undefined || !this.#supportsSetIfEqual) return undefined
    const command = ['SET', expected.key, value, 'IFEQ', expected.value, 'PX', String(ttlMs)]
    const onUnsupported = (): void => {
      this.#supportsSetIfEqual = false
    }
    return this.#send({ command, key: expected.key, publishCommand: message, onUnsupported }, delivery)
  }

  #supportedDeleteCommand(): (typeof DELETE_COMMANDS)[number] | undefined {
    if (this.#deleteCommand === undefined && !this.#isProbing) void this.#probe()
    return this.#deleteCommand === 'none' ? undefined : this.#deleteCommand
  }

  async #probe(): Promise<void> {
    this.#isProbing = true
    try {
      const reply = await this.#adapter.query(['COMMAND', 'INFO', ...DELETE_COMMANDS.map(({ name }) => name)])
      this.#deleteCommand = DELETE_COMMANDS.find((_, index) => isCommandListed(reply, index)) ?? 'none'
    } catch (error) {
      // If the server refused COMMAND INFO, use scripts from now on. After a connection error, leave
      // `#deleteCommand` undefined so that the next call probes again.
      if (!(error instanceof AdapterError) || error.kind === 'refused') this.#deleteCommand = 'none'
    } finally {
      this.#isProbing = false
    }
  }

  async #send(
    { command, key, publishCommand, onUnsupported }: NativeRequest,
    delivery: Delivery,
  ): Promise<NativeResult | undefined> {
    const reply = this.#adapter.command(command, key, delivery)
    // Send the publish without waiting for the command's reply, or the waiters would be woken a round trip
    // later. If the command then has no effect, the only cost is that one waiter makes a needless attempt.
    const pendingPublish = this.#adapter
      .command(publishCommand, key, newDelivery())
      .then(returnTrue, returnFalse)
    try {
      if (isApplied(await reply)) return { published: await pendingPublish }
    } catch (error) {
      if (!(error instanceof AdapterError) || error.outcome === 'unknown') translateError(error)
      // Stop using the command only if it can never work. An error such as WRONGTYPE concerns just this key.
      else if (error.kind === 'refused' && isPermanentRefusal(error.message)) onUnsupported()
    }
    recordNoEffect(delivery)
    return undefined
  }
}

interface NativeRequest {
  readonly command: CommandArgs
  readonly key: string
  readonly publishCommand: CommandArgs
  /** Called if the server does not support the command or the user may not run it. */
  readonly onUnsupported: () => void
}

/**
 * Whether an error means that the server does not support this form of the command, or that the ACL forbids
 * it.
 */
function isPermanentRefusal(message: string): boolean {
  return (
    isUnknownCommand(message) ||
    isPermissionError(message) ||
    /syntax error|wrong number of arguments/i.test(message)
  )
}

const returnTrue = (): boolean => true
const returnFalse = (): boolean => false

function isApplied(reply: RawReply): boolean {
  return reply === 1 || reply === 'OK'
}

function isCommandListed(reply: RawReply, index: number): boolean {
  const commandInfo = Array.isArray(reply) ? (reply as readonly RawReply[])[index] : undefined
  return Array.isArray(commandInfo) && commandInfo.length > 0
}
