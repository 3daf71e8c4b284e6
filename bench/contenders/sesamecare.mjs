import { Redlock } from '@sesamecare-oss/redlock'

export const settings = { default: { retryCount: -1 } }

export function createLocks({ redis, setting, label: { retryMs } }) {
  const retryOptions = retryMs && { retryDelay: retryMs, retryJitter: Math.floor(retryMs / 2) }
  const redlock = new Redlock([redis], { ...setting, ...retryOptions })
  // redlock emits this event for every busy lock, and throws if there is no listener.
  redlock.on('error', () => undefined)
  return {
    async acquire(name) {
      const lock = await redlock.acquire([name], 30_000)
      return () => lock.release()
    },
  }
}
