import { Mutex, Semaphore } from 'redis-semaphore'

export const settings = { default: {} }

export function createLocks({ redis, label: { retryMs, holders }, ttlMs }) {
  const defaults = {
    // With the default of 10 s, waiting callers would fail.
    acquireTimeout: Infinity,
    ...(retryMs && { retryInterval: retryMs }),
    // If the benchmark case sets a TTL, renew the lock every third of the TTL, as Holdfast does.
    ...(ttlMs && { lockTimeout: ttlMs, refreshInterval: ttlMs / 3, onLockLost: () => undefined }),
  }
  return {
    key: (name) => `${holders ? 'semaphore' : 'mutex'}:${name}`,
    async acquire(name, waitMs, { signal } = {}) {
      const options = waitMs === undefined ? defaults : { ...defaults, acquireTimeout: waitMs }
      const lock = holders ? new Semaphore(redis, name, holders, options) : new Mutex(redis, name, options)
      await lock.acquire(signal)
      return () => lock.release()
    },
  }
}
