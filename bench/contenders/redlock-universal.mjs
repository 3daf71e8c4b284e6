import { createLock, IoredisAdapter, LogLevel, Logger, NodeRedisAdapter } from 'redlock-universal'

// Use the library's `lean` performance mode. Its standard mode is slower on an uncontended lock, and the
// standard mode's circuit breaker leaves waiters stuck.
export const settings = { lean: { retryAttempts: 1e9, performance: 'lean' } }

export function createLocks({ redis, client, setting, label }) {
  const logger = new Logger({ level: LogLevel.ERROR, enableConsole: false })
  const adapter = client === 'ioredis' ? new IoredisAdapter(redis) : new NodeRedisAdapter(redis)
  return {
    async acquire(name) {
      const lock = createLock({ ...setting, adapter, key: name, logger, retryDelay: label.retryMs })
      const handle = await lock.acquire()
      return () => lock.release(handle)
    },
  }
}
