import { isProxy } from 'node:util/types'
import type { NodeRedisClient, SendOptions } from './client.js'

/** The options that each command takes along, and the same client with them as its own; undefined: it cannot have any. */
interface SendContext {
  readonly options: SendOptions
  readonly prepared: Pick<NodeRedisClient, 'sendCommand'> | undefined
}

/**
 * Takes back what was handed to the client but not written when the link dropped; by itself the client would
 * send it after the reconnection, however late. One signal serves all commands of a link, where the client's own
 * time-out would make one for each, which costs about as much as the command. It keeps its listeners by itself, since
 * others look through all of them for each new one, and calls the last one first: version 5 writes nothing any more
 * after it has taken several commands out of its queue from the front.
 */
class UnsentCommands {
  readonly #client: NodeRedisClient
  #context: SendContext
  #controller = new AbortController()
  readonly #withdrawals = new Set<() => void>()

  constructor(client: NodeRedisClient) {
    this.#client = client
    this.#context = this.#createContext()
    client.on('reconnecting', () => {
      const previous = this.#controller
      const withdrawals = [...this.#withdrawals].reverse()
      this.#withdrawals.clear()
      this.#context = this.#createContext()
      for (const withdraw of withdrawals) withdraw()
      previous.abort()
    })
  }

  /**
   * Version 5 heeds only the options of the command. Version 6 lays these over those of the client, which is much quicker
   * where it has the same ones. But what a program has put around its client is to see our commands, too.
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
        this.#withdrawals.add(withdraw)
      },
      removeEventListener: (_type: string, withdraw: () => void) => {
        this.#withdrawals.delete(withdraw)
      },
    })
    const options = { typeMapping: undefined, timeout: 0, abortSignal }
    const client = this.#client
    return { options, prepared: isProxy(client) ? undefined : client.withCommandOptions?.(options) }
  }
}

const instancesByClient = new WeakMap<NodeRedisClient, UnsentCommands>()

/** One for each client, however many ports there are over it: its listener stays. */
export function unsentCommandsOf(client: NodeRedisClient): UnsentCommands {
  let unsent = instancesByClient.get(client)
  if (unsent === undefined) {
    unsent = new UnsentCommands(client)
    instancesByClient.set(client, unsent)
  }
  return unsent
}
