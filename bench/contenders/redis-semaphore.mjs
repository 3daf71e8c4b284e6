import { Mutex, Semaphore } from 'redis-semaphore'

export const settings = { default: {} }

export function make({ redis, label: { retryMs, holders }, ttlMs }) {
  const options = {
    // Its default of 10 s would fail callers, not make them faster.
    acquireTimeout: Infinity,
    ...(retryMs && { retryInterval: retryMs }),
    // Renewed as often as ours where a case sets the TTL.
    ...(ttlMs && { lockTimeout: ttlMs, refreshInterval: ttlMs / 3, onLockLost: () => undefined }),
  }
  return {
    key: (name) => `${holders ? 'semaphore' : 'mutex'}:${name}`,
    async acquire(name) {
      const lock = holders ? new Semaphore(redis, name, holders, options) : new Mutex(redis, name, options)
      await lock.acquire()
      return () => lock.release()
    },
  }
}
