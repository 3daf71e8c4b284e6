import type { NodeRedisOptions, NodeRedisPool, SendOptions } from './client.js'

const optionsByPool = new WeakMap<NodeRedisPool, NodeRedisOptions | undefined>()

/**
 * Returns the options of a pool's clients. A pool does not expose them, so they are undefined until Holdfast
 * has sent a command over it.
 */
export function optionsOfPool(pool: NodeRedisPool): NodeRedisOptions | undefined {
  return optionsByPool.get(pool)
}

/**
 * Sends a command on one of the pool's clients. The pool's own `sendCommand` would add the application's
 * command options, such as an abort signal that could cancel a release.
 */
export async function sendOverPool(
  pool: NodeRedisPool,
  args: readonly string[],
  options: SendOptions,
): Promise<unknown> {
  const [result] = await pool.execute((client) => {
    optionsByPool.set(pool, client.options)
    // Before node-redis 5.7, a task that rejects also causes an unhandled rejection, which ends the process.
    return Promise.allSettled([client.sendCommand(args, options)])
  })
  if (result.status === 'rejected') throw result.reason
  return result.value
}
