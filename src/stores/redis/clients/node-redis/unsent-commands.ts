import { isProxy } from 'node:util/types'
import type { NodeRedisClient, SendOptions } from './client.js'

/**
 * The options to send with each command. If the client supports it, `prepared` is a view of the client that
 * has these options as its defaults.
 */
interface SendContext {
  readonly options: SendOptions
  readonly prepared: Pick<NodeRedisClient, 'sendCommand'> | undefined
}

/**
 * Withdraws commands that were queued but not yet written when the connection dropped. Otherwise node-redis
 * would send them after reconnecting, however late.
 *
 * All commands of a connection share one abort signal, because the client's own timeout creates a signal per
 * command, which costs about as much as the command. The signal is forged to keep its listeners in a Set,
 * because `EventTarget` scans all listeners on each addition. The listeners are called newest first, because
 * node-redis 5 stops writing after several commands are removed from the front of its queue.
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
      const withdrawals = [...this.#abortListeners].reverse()
      this.#abortListeners.clear()
      this.#context = this.#createContext()
      for (const withdraw of withdrawals) withdraw()
      previousController.abort()
    })
  }

  /**
   * Sends a command, which is cancelled if the connection drops before it is written. node-redis 6 merges
   * each command's options with the client's defaults, and is much faster if the two are the same. The
   * command is therefore sent through `prepared`, a view of the client with these options as defaults. The
   * options are passed as well, because node-redis 5 reads only those. The view is not used if the
   * application has wrapped `sendCommand`, so that the wrapper sees Holdfast's commands too.
   */
  send(args: readonly string[]): Promise<unknown> {
    const { options, prepared } = this.#context
    const client = this.#client
    return (prepared?.sendCommand === client.sendCommand ? prepared : client).sendCommand(args, options)
  }

  #createContext(): SendContext {
    this.#controller = new AbortController()
    const abortSignal = Object.assign(this.#controller.signal, {
      addEventListener: (_type: string, withdraw: () => void) => {
        this.#abortListeners.add(withdraw)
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
  let unsent = instancesByClient.get(client)
  if (unsent === undefined) {
    unsent = new UnsentCommands(client)
    instancesByClient.set(client, unsent)
  }
  return unsent
}
