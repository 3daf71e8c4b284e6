/** node-redis 5 with the types of node-redis 6, so that one test can use both. */
import type * as nodeRedis6 from 'redis'
import * as library from 'redis5'

// With `as unknown as`, the linter would compare the types of the two versions, which is slow.
const untyped: unknown = library

export const nodeRedis5 = untyped as typeof nodeRedis6

/** Whether `npm run test:clients` has put node-redis 4 in the place of versions 5 and 6. Test titles still name those. */
export const IS_NODE_REDIS_4 = !('createSentinel' in library)
