/** The latest release shares every object with today's version on Redis. The other servers have their own projects. */
import { sharedObjectsSuite } from './shared-objects.suite.js'
import { RedisStore } from './stores.js'

await sharedObjectsSuite(new RedisStore())
