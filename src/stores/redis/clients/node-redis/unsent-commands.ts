import { isProxy } from 'node:util/types'
import type { NodeRedisClient, SendOptions } from './client.ts'

/**
 * The options to send with each command. If the client supports it, `prepared` is a view of the client that
 * has these options as its defaults.
 */
interface SendContext {
  readonly options: SendOptions
  readonly prepared: Pick<NodeRedisClient, 'sendCommand'> | undefined
}

/**
 * Cancels the commands that are still in the client's write queue when the connection drops. Otherwise
 * node-redis would send them after reconnecting, however late that is.
 *
 * All commands of a connection share one abort signal, because creating a signal per command, as the client's
 * own timeout does, costs about as much as sending the command. The signal's listener methods are replaced
 * with ones that use a Set, because `EventTarget` scans all listeners whenever one is added. Commands are
 * cancelled newest first, because node-redis 5 stops writing after several commands are removed from the
 * front of its queue.
 */
class UnsentCommands {
  readonly #client: NodeRedisClient
  #context: SendContext
  #controller = new AbortController()
  readonly #abortListeners = new Set<() => void>()

  constructor(client: NodeRedisClient) {
    this.#client = client
    this.#context = this.#createContext()
    client.on('reconnecting', () => {
      const previousController = this.#controller
      const cancelCallbacks = [...this.#abortListeners].reverse()
      this.#abortListeners.clear()
      this.#context = this.#createContext()
      for (const cancelCommand of cancelCallbacks) cancelCommand()
      previousController.abort()
    })
  }

  /**
   * Sends a command, which is cancelled if the connection drops before the command is written.
   *
   * For speed, the command goes through `prepared`, a view of the client that has the command's options as
   * its defaults. node-redis 6 is much faster when it does not have to merge differing options. The options
   * are also passed with the command, because node-redis 5 ignores the view's defaults. If the application
   * has wrapped `sendCommand`, the view is not used, so that the wrapper sees Holdfast's commands too.
   */
  send(args: readonly string[]): Promise<unknown> {
    const { options, prepared } = this.#context
    const client = this.#client
    return (prepared?.sendCommand === client.sendCommand ? prepared : client).sendCommand(args, options)
  }

  #createContext(): SendContext {
    this.#controller = new AbortController()
    const abortSignal = Object.assign(this.#controller.signal, {
      addEventListener: (_type: string, cancelCommand: () => void) => {
        this.#abortListeners.add(cancelCommand)
      },
      removeEventListener: (_type: string, withdraw: () => void) => {
        this.#abortListeners.delete(withdraw)
      },
    })
    const options = { typeMapping: undefined, timeout: 0, abortSignal }
    const client = this.#client
    return { options, prepared: isProxy(client) ? undefined : client.withCommandOptions?.(options) }
  }
}

const instancesByClient = new WeakMap<NodeRedisClient, UnsentCommands>()

/**
 * Returns the {@link UnsentCommands} instance of a client. All adapters of one client share an instance,
 * because each instance adds a listener to the client that is never removed.
 */
export function unsentCommandsOf(client: NodeRedisClient): UnsentCommands {
  let unsentCommands = instancesByClient.get(client)
  if (unsentCommands === undefined) {
    unsentCommands = new UnsentCommands(client)
    instancesByClient.set(client, unsentCommands)
  }
  return unsentCommands
}
