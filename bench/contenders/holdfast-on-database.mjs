import { Holdfast } from '../holdfast.mjs'

export const settings = {
  default: {},
  /** A pool large enough to give each caller its own connection in the benchmark with 16 callers. */
  wide: { connections: 16 },
}

export async function createLocks({ url, setting, ttlMs }) {
  const holdfast = await Holdfast.connect(url, { ...setting, lockWatchdogTimeout: ttlMs })
  return {
    async acquire(name) {
      const lease = await holdfast.lock(name).acquire()
      return async () => {
        const outcome = await lease.release()
        if (outcome !== 'released') throw new Error(`${name}: ${outcome}`)
      }
    },
    close: () => holdfast.close({ drain: 0 }),
  }
}
