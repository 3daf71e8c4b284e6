// A baseline without safety guarantees: the caller that pops the token from a list holds the lock. It has no
// TTL and no owner, and needs a connection per waiter.
export const settings = { default: {} }

export function createLocks({ redis, label: { holders = 1 } }) {
  const idleConnections = []
  const allConnections = []
  const initialisedNames = new Set()

  function borrowConnection() {
    const idleConnection = idleConnections.pop()
    if (idleConnection !== undefined) return idleConnection
    const newConnection = redis.duplicate()
    allConnections.push(newConnection)
    return newConnection
  }

  return {
    async acquire(name, waitMs = Infinity) {
      if (!initialisedNames.has(name)) {
        initialisedNames.add(name)
        if (await redis.setnx(`${name}:begun`, 1)) await redis.rpush(name, Array(holders).fill(1))
      }
      const connection = borrowConnection()
      if ((await connection.blpop(name, waitMs === Infinity ? 0 : waitMs / 1_000)) === null) {
        idleConnections.push(connection)
        throw new Error('timeout')
      }
      return async () => {
        await redis.rpush(name, 1)
        idleConnections.push(connection)
      }
    },
    async close() {
      for (const connection of allConnections) connection.disconnect()
    },
  }
}
