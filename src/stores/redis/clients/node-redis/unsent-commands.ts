import { isProxy } from 'node:util/types'
import type { NodeRedisClient, SendOptions } from './client.js'

/** The options for each command, and a view of the client with the same defaults, if one can be created. */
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
      const previous = this.#controller
      const withdrawals = [...this.#abortListeners].reverse()
      this.#abortListeners.clear()
      this.#context = this.#createContext()
      for (const withdraw of withdrawals) withdraw()
      previous.abort()
    })
  }

  /**
   * Sends a command that is withdrawn on a disconnect. node-redis 5 reads only the per-command options.
   * node-redis 6 merges them with the client's defaults, which is much faster if both are the same, so
   * `prepared` is a view of the client with these options as its defaults. The view is skipped if the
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
 * Returns the client's {@link UnsentCommands}. All adapters on a client share it, because its listener is
 * never removed.
 */
export function unsentCommandsOf(client: NodeRedisClient): UnsentCommands {
  let unsent = instancesByClient.get(client)
  if (unsent === undefined) {
    unsent = new UnsentCommands(client)
    instancesByClient.set(client, unsent)
  }
  return unsent
}
