import { afterTick } from '../../../../util/defer.ts'
import { withCheckedReplyFor } from './checked-replies.ts'
import type { NodeRedisPool } from './client.ts'
import { learnConnectionOptions, PLAIN_COMMAND } from './options.ts'

/**
 * Sends commands over a pool. Those of one tick share a connection, because several would not keep their order. Calls that
 * are less than a round trip apart may still join a fair lock's queue in either order.
 */
export class PoolSender {
  readonly #pool: NodeRedisPool
  #commands: { readonly key: string | undefined; readonly args: readonly string[] }[] = []
  #results: Promise<PromiseSettledResult<unknown>[]> | undefined

  constructor(pool: NodeRedisPool) {
    this.#pool = pool
  }

  async send(key: string | undefined, args: readonly string[]): Promise<unknown> {
    const index = this.#commands.push({ key, args }) - 1
    this.#results ??= new Promise<void>(afterTick).then(() => this.#flush())
    const result = (await this.#results)[index]
    if (result?.status === 'rejected') throw result.reason
    return result?.value
  }

  #flush(): Promise<PromiseSettledResult<unknown>[]> {
    const commands = this.#commands
    this.#commands = []
    this.#results = undefined
    return this.#pool.execute((client) => {
      learnConnectionOptions(this.#pool, client)
      // Before node-redis 5.7, a task that rejects also causes an unhandled rejection, which ends the process.
      return Promise.allSettled(
        commands.map(({ key, args }) =>
          withCheckedReplyFor(client, key, () => client.sendCommand(args, PLAIN_COMMAND)),
        ),
      )
    })
  }
}
