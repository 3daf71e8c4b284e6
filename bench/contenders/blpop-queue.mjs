// A baseline without safety guarantees: the caller that pops the token from a list holds the lock. It has no
// TTL and no owner, and needs a connection per waiter.
export const settings = { default: {} }

export function createLocks({ redis }) {
  const idle = []
  const all = []
  const initialised = new Set()

  function borrowConnection() {
    const found = idle.pop()
    if (found !== undefined) return found
    const created = redis.duplicate()
    all.push(created)
    return created
  }

  return {
    async acquire(name) {
      if (!initialised.has(name)) {
        initialised.add(name)
        if (await redis.setnx(`${name}:begun`, 1)) await redis.rpush(name, 1)
      }
      const connection = borrowConnection()
      await connection.blpop(name, 0)
      return async () => {
        await redis.rpush(name, 1)
        idle.push(connection)
      }
    },
    async close() {
      for (const connection of all) connection.disconnect()
    },
  }
}
