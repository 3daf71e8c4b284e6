import { isDeepStrictEqual } from 'node:util'
import type { NodeRedisClient } from './client.js'
import { PLAIN_COMMAND } from './options.js'

const UNTRUSTED_REPLY =
  'node-redis 4 may have mixed up its replies after a lost connection. If this persists, create a new client'

/**
 * Sends commands through node-redis 4, whose parser keeps half a reply when the connection drops. The client can then
 * give each command the reply of another one, which could turn a refusal into a grant. So on each new connection,
 * replies count only once a script has echoed a unique text inside an array, which uses all of the parser's state.
 *
 * Unsent commands are not cancelled, because the `signal` of that version throws for a command that has been written.
 */
class CheckedReplies {
  readonly #client: NodeRedisClient
  /** Whether the parser is intact. Undefined if the next command has to find out. */
  #check: Promise<boolean> | undefined = Promise.resolve(true)
  #checkCount = 0

  constructor(client: NodeRedisClient) {
    this.#client = client
    client.on('connect', () => (this.#check = undefined))
  }

  readonly send = async (key: string | undefined, args: readonly string[]): Promise<unknown> => {
    // A command without a key grants nothing, and a sharding proxy refuses a script without one.
    if (key === undefined) return this.#client.sendCommand(args, PLAIN_COMMAND)
    const check = (this.#check ??= this.#echo(key))
    const reply = await this.#client.sendCommand(args, PLAIN_COMMAND)
    if ((await check) && check === this.#check) return reply
    throw new Error(UNTRUSTED_REPLY)
  }

  async #echo(key: string): Promise<boolean> {
    const text = `holdfast-check-${++this.#checkCount}`
    const reply = await this.#client
      .sendCommand(['EVAL', 'return ARGV', '1', key, text], PLAIN_COMMAND)
      .catch(() => undefined)
    const isIntact = isDeepStrictEqual(reply, [text])
    if (!isIntact) this.#check = undefined
    return isIntact
  }
}

const instancesByClient = new WeakMap<NodeRedisClient, CheckedReplies>()

/** Returns the instance that all adapters of a client share. */
export function checkedRepliesOf(client: NodeRedisClient): CheckedReplies {
  const instance = instancesByClient.get(client) ?? new CheckedReplies(client)
  instancesByClient.set(client, instance)
  return instance
}
