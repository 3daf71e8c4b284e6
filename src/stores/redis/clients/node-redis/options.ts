import { isCluster, isSingle } from './client.ts'
import type { AnyNodeRedis, NodeRedisClient, NodeRedisOptions, SendOptions } from './client.ts'

/**
 * Overrides the application's default command options. Its type mapping would change the replies, and its
 * abort signal could cancel a release.
 */
export const PLAIN_COMMAND: SendOptions = { typeMapping: undefined, abortSignal: undefined }

const learnedOptions = new WeakMap<AnyNodeRedis, NodeRedisOptions | undefined>()

/**
 * Returns the options of a client's connections to its data servers. Unless the client has a single
 * connection, they may be undefined until Holdfast has sent a command.
 */
export function connectionOptionsOf(client: AnyNodeRedis): NodeRedisOptions | undefined {
  if (isSingle(client)) return client.options
  if (!isCluster(client)) return learnedOptions.get(client)
  return client.masters.find((node) => node.client !== undefined)?.client?.options
}

/** Records the options of a connection that a pool or Sentinel client has provided for a command. */
export function learnConnectionOptions(client: AnyNodeRedis, connection: NodeRedisClient): void {
  learnedOptions.set(client, connection.options)
}
