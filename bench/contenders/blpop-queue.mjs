// A baseline without safety guarantees: the caller that pops the token from a list holds the lock. It has no
// TTL and no owner, and needs a connection per waiter.
export const settings = { default: {} }

export function make({ redis }) {
  const idle = []
  const all = []
  const begun = new Set()

  function connection() {
    const found = idle.pop()
    if (found !== undefined) return found
    const made = redis.duplicate()
    all.push(made)
    return made
  }

  return {
    async acquire(name) {
      if (!begun.has(name)) {
        begun.add(name)
        if (await redis.setnx(`${name}:begun`, 1)) await redis.rpush(name, 1)
      }
      const link = connection()
      await link.blpop(name, 0)
      return async () => {
        await redis.rpush(name, 1)
        idle.push(link)
      }
    },
    async close() {
      for (const link of all) link.disconnect()
    },
  }
}
