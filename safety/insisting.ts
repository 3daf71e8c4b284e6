import { setTimeout as sleep } from 'node:timers/promises'
import { now } from './journal.js'

const AGAIN_MS = 50

/** Does what may be done twice until it is answered, for so long: the servers may be away for a while. */
export function insisting(limitMs: number): <T>(work: () => Promise<T>) => Promise<T> {
  return async (work) => {
    const endAt = now() + limitMs
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (now() >= endAt) throw error
        await sleep(AGAIN_MS)
      }
    }
  }
}
