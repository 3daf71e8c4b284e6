// Holdfast with default options, for calls that have a time limit and may need two names.

/**
 * Each setting acquires what one call needs, and resolves with its leases. Only `lock` and `permitSemaphore` take a signal.
 * @type {Record<string, (holdfast: import('holdfast').Holdfast, call: { names: string[], waitTime: number, permits: number, isWrite?: boolean, signal?: AbortSignal }) => Promise<object[]>>}
 */
export const settings = {
  lock: async (holdfast, { names, waitTime, signal }) => [
    await holdfast.lock(names[0]).acquire({ waitTime, signal }),
  ],
  fairLock: async (holdfast, { names, waitTime }) => [
    await holdfast.fairLock(names[0]).acquire({ waitTime }),
  ],
  readLock: async (holdfast, { names, waitTime, isWrite }) => [
    await holdfast.readWriteLock(names[0])[isWrite ? 'write' : 'read'].acquire({ waitTime }),
  ],
  permitSemaphore: async (holdfast, { names, waitTime, permits, signal }) => [
    await holdfast.permitSemaphore(names[0], { permits }).acquire({ waitTime, signal }),
  ],
  multiLock: async (holdfast, { names, waitTime }) => [
    await holdfast.multiLock(names.map((name) => holdfast.lock(name))).acquire({ waitTime }),
  ],
  async sorted(holdfast, { names, waitTime }) {
    const deadline = performance.now() + waitTime
    const [low, high] = names.toSorted().map((name) => holdfast.lock(name))
    const first = await low.acquire({ waitTime })
    try {
      return [first, await high.acquire({ waitTime: Math.max(0, Math.round(deadline - performance.now())) })]
    } catch (error) {
      await first.release()
      throw error
    }
  },
}

async function release(lease) {
  const outcome = await lease.release()
  if (outcome !== 'released') throw new Error(`release: ${outcome}`)
}

/**
 * @param {import('./open.mjs').Context} context
 * @returns {Promise<import('./open.mjs').Locks>}
 */
export async function createLocks({ url, label, setting }) {
  const { connect } = await import(label.build ?? '../holdfast.mjs')
  const holdfast = await connect(url)
  return {
    async acquire(name, waitTime = Infinity, { secondName = `${name}:second`, isWrite, signal } = {}) {
      const leases = await setting(holdfast, {
        names: [name, secondName],
        waitTime,
        permits: label.holders,
        isWrite,
        signal,
      })
      return () => Promise.all(leases.map(release))
    },
    close: () => holdfast.close({ drain: 0 }),
  }
}
