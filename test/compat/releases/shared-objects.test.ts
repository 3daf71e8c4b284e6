/** Every release shares every object with today's version on Redis. The other stores are in their own projects. */
import { RELEASES } from '../../../tools/test/release.mjs'
import { sharedObjectsSuite } from './shared-objects.suite.js'
import { RedisStore } from './stores.js'

const store = new RedisStore()
for (const commit of RELEASES) await sharedObjectsSuite(commit, store)
