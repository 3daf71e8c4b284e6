import Redlock from 'redlock'

// Its own retryCount of 10 would fail callers, not make them faster.
export const settings = { default: { retryCount: -1 } }

export function make({ redis, setting, label: { retryMs } }) {
  const delay = retryMs && { retryDelay: retryMs, retryJitter: Math.floor(retryMs / 2) }
  const redlock = new Redlock([redis], { ...setting, ...delay })
  // It tells of every busy lock there, and would throw if nobody listened.
  redlock.on('error', () => undefined)
  return {
    async acquire(name) {
      const lock = await redlock.acquire([name], 30_000)
      return () => lock.release()
    },
  }
}
