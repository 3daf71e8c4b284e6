import Redlock from 'redlock4'

export const settings = { default: { retryCount: -1 } }

export function createLocks({ redis, setting, label: { retryMs } }) {
  const retryOptions = retryMs && { retryDelay: retryMs, retryJitter: Math.floor(retryMs / 2) }
  const redlock = new Redlock([redis], { ...setting, ...retryOptions })
  // redlock emits this event for every client error, and throws if there is no listener.
  redlock.on('clientError', () => undefined)
  return {
    async acquire(name) {
      const lock = await redlock.lock(name, 30_000)
      return () => lock.unlock()
    },
  }
}
