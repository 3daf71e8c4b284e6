// A baseline that runs the lock scripts of Holdfast's first release directly on the Redis client, without any
// library code.
import { randomUUID } from 'node:crypto'
import { ACQUIRE, RELEASE } from '../support/first-release-scripts.mjs'

export const settings = { default: {} }

const CLIENT_ID = randomUUID()

const commandsByClient = {
  ioredis: (redis) => ({
    load: (source) => redis.script('LOAD', source),
    run: (sha, keys, args) => redis.evalsha(sha, keys.length, ...keys, ...args),
  }),
  'node-redis': (redis) => ({
    load: (source) => redis.scriptLoad(source),
    run: (sha, keys, args) => redis.evalSha(sha, { keys, arguments: args }),
  }),
}

export async function createLocks({ redis, client }) {
  const { load, run } = commandsByClient[client](redis)
  const [acquireSha, releaseSha] = await Promise.all([load(ACQUIRE), load(RELEASE)])
  let ownerCount = 0
  return {
    async acquire(name) {
      const owner = `${CLIENT_ID}:${String(++ownerCount)}`
      const keys = [name, `redisson_unlock_latch:{${name}}:${owner}`]
      if ((await run(acquireSha, keys, [owner, '1', '30000'])) !== 1) throw new Error(`${name} is not free`)
      const channel = `redisson_lock__channel:{${name}}`
      return async () => {
        const releaseStatus = await run(releaseSha, keys, [owner, channel, 'PUBLISH', '0', '0'])
        if (releaseStatus !== 1) throw new Error(`${name} was lost`)
      }
    },
  }
}
