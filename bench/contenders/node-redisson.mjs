import { Redisson } from 'node-redisson'
import { verify } from '../support/verify.mjs'

export const settings = { default: 'pubsub', streams: 'streams' }

/**
 * node-redisson opens its own connections, so it receives the options of the given client.
 * @param {import('./open.mjs').Context} context
 * @returns {import('./open.mjs').Locks}
 */
export function createLocks({ redis, send, label, setting }) {
  const { host, port, enableAutoPipelining } = redis.options
  const options = { host, port, enableAutoPipelining }
  const redisson = new Redisson({ redis: { options }, eventAdapter: setting })
  const executor = redisson.commandExecutor
  executor.eventEmitter.setMaxListeners(0)
  // Drop the timeout argument. node-redisson would set a 30 s timer for each wait and never clear it, so the
  // timers would fire on a closed connection during another contender's round.
  const originalWait = executor.waitSubscribeOnce.bind(executor)
  executor.waitSubscribeOnce = (channel) => originalWait(channel)

  async function acquire(name) {
    const lock = redisson.getLock(name)
    await lock.lock()
    return () => lock.unlock()
  }

  return {
    acquire,
    async verify(name) {
      if (label.setting !== 'streams') return
      const release = await acquire(name)
      await release()
      verify((await send('EXISTS', 'redisson:events')) === 1, 'a release should be written to a stream')
    },
    async close() {
      // node-redisson's listener is blocked in XREAD. Stop it from reading again, and publish a dummy message
      // to make the pending XREAD return. Closing the connection first would cause an unhandled rejection.
      executor.listenForMessage = () => undefined
      await executor.publish('bench:close', '0')
      await redisson.quit()
    },
  }
}
