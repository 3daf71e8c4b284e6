/** The latest release shares every object with today's version on Redis. The other servers have their own projects. */
import { sharedObjectsSuite } from './shared-objects.suite.ts'
import { RedisStore } from './stores.ts'

await sharedObjectsSuite(new RedisStore())
