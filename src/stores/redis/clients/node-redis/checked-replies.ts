/**
 * After a lost connection, node-redis 4 and 5 can give each command the reply of another one, which could turn a refusal
 * into a grant. In version 4, the parser keeps half a reply. Version 5 writes the commands of the current turn to the
 * closed socket, and they take their replies from the next connection. The application's commands can cause both.
 */
import { isDeepStrictEqual } from 'node:util'
import { defaultsToResp3, type NodeRedisClient } from './client.ts'
import { PLAIN_COMMAND } from './options.ts'

const UNTRUSTED_REPLY =
  'node-redis may have mixed up its replies after a lost connection. If this persists, create a new client, or upgrade to version 6'
const INTACT = Promise.resolve(true)

/**
 * Prevents the mix-up where the client allows that. Otherwise, replies on a new connection count only once a script has
 * echoed a unique text inside an array, which uses all of the parser's state.
 */
class CheckedReplies {
  readonly #client: NodeRedisClient
  /** Whether each reply reaches its own command. Undefined if the next command has to find out. */
  #check: Promise<boolean> | undefined
  #checkCount = 0

  constructor(client: NodeRedisClient) {
    this.#client = client
    const { socketEpoch = 0, isReady } = client
    const hasLostConnection = socketEpoch > (isReady === true ? 1 : 0)
    this.#check = hasLostConnection ? undefined : INTACT
    if (client._pause === undefined) client.on('connect', () => (this.#check = undefined))
    else pauseWritesWhileReconnecting(client)
  }

  async run(keys: readonly string[], send: () => Promise<unknown>): Promise<unknown> {
    const check = (this.#check ??= this.#echo(keys))
    const reply = await send()
    if ((await check) && check === this.#check) return reply
    throw new Error(UNTRUSTED_REPLY)
  }

  async #echo(keys: readonly string[]): Promise<boolean> {
    const text = `holdfast-check-${++this.#checkCount}`
    const reply = await this.#client
      .sendCommand(['EVAL', 'return ARGV', String(keys.length), ...keys, text], PLAIN_COMMAND)
      .catch(() => undefined)
    const isIntact = isDeepStrictEqual(reply, [text])
    if (!isIntact) this.#check = undefined
    return isIntact
  }
}

/** Keeps commands in the client's queue until it has a new socket, as version 6 does by itself. */
function pauseWritesWhileReconnecting(client: NodeRedisClient): void {
  const resume = (): void => {
    client.off('connect', resume)
    client._unpause?.()
  }
  client.on('reconnecting', () => {
    client._pause?.()
    client.off('connect', resume)
    client.on('connect', resume)
  })
}

/** All adapters of a client share its instance, whose listeners are never removed. */
const instancesByClient = new WeakMap<NodeRedisClient, CheckedReplies>()

/**
 * Calls `send`, which uses `connection`, and rejects if the reply may be that of another command. `keys` route the check
 * through a sharding proxy, which refuses a script without any.
 */
export function withCheckedReply(
  connection: NodeRedisClient,
  keys: readonly string[],
  send: () => Promise<unknown>,
): Promise<unknown> {
  if (defaultsToResp3(connection)) return send()
  let instance = instancesByClient.get(connection)
  if (instance === undefined) instancesByClient.set(connection, (instance = new CheckedReplies(connection)))
  return instance.run(keys, send)
}

/** Like {@link withCheckedReply}, for a command's first key. A command without a key grants nothing. */
export function withCheckedReplyFor(
  connection: NodeRedisClient,
  key: string | undefined,
  send: () => Promise<unknown>,
): Promise<unknown> {
  return key === undefined ? send() : withCheckedReply(connection, [key], send)
}
