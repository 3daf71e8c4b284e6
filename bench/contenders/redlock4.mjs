import Redlock from 'redlock4'

export const settings = { default: { retryCount: -1 } }

export function make({ redis, setting, label: { retryMs } }) {
  const delay = retryMs && { retryDelay: retryMs, retryJitter: Math.floor(retryMs / 2) }
  const redlock = new Redlock([redis], { ...setting, ...delay })
  // It tells of every trouble there, and would throw if nobody listened.
  redlock.on('clientError', () => undefined)
  return {
    async acquire(name) {
      const lock = await redlock.lock(name, 30_000)
      return () => lock.unlock()
    },
  }
}
