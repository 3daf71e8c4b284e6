import type { NodeRedisPool } from './client.js'
import { learnConnectionOptions, PLAIN_COMMAND } from './options.js'

/** Sends a command on one of the pool's clients. */
export async function sendOverPool(pool: NodeRedisPool, args: readonly string[]): Promise<unknown> {
  const [result] = await pool.execute((client) => {
    learnConnectionOptions(pool, client)
    // Before node-redis 5.7, a task that rejects also causes an unhandled rejection, which ends the process.
    return Promise.allSettled([client.sendCommand(args, PLAIN_COMMAND)])
  })
  if (result.status === 'rejected') throw result.reason
  return result.value
}
