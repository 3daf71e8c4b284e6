// The baseline on Redis: the plain client sends SET NX PX and a compare-and-delete script.
import { createHash, randomUUID } from 'node:crypto'

export const settings = { default: {} }

const RELEASE_SCRIPT =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"
const RELEASE_SHA = createHash('sha1').update(RELEASE_SCRIPT).digest('hex')
const SET_NX_OPTIONS = { condition: 'NX', expiration: { type: 'PX', value: 30_000 } }

const commandsByClient = {
  ioredis: (redis) => ({
    load: () => redis.script('LOAD', RELEASE_SCRIPT),
    take: (name, token) => redis.set(name, token, 'PX', 30_000, 'NX'),
    free: (name, token) => redis.evalsha(RELEASE_SHA, 1, name, token),
  }),
  'node-redis': (redis) => ({
    load: () => redis.scriptLoad(RELEASE_SCRIPT),
    take: (name, token) => redis.set(name, token, SET_NX_OPTIONS),
    free: (name, token) => redis.evalSha(RELEASE_SHA, { keys: [name], arguments: [token] }),
  }),
}

export async function createLocks({ redis, client }) {
  const { load, take, free } = commandsByClient[client](redis)
  await load()
  return {
    async acquire(name) {
      const token = randomUUID()
      if ((await take(name, token)) !== 'OK') throw new Error(`${name} is not free`)
      return async () => {
        if ((await free(name, token)) !== 1) throw new Error(`${name} was lost`)
      }
    },
  }
}
