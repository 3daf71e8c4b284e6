/** The latest release and today's version share every object in a SQLite file. */
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { TempLockFile } from '../../stores/sql/sqlite/lock-file.js'
import { sharedObjectsSuite } from './shared-objects.suite.js'
import { ServerStore } from './stores.js'

// The first test creates the file with the release's code.
await sharedObjectsSuite(LATEST_RELEASE, new ServerStore('sqlite', () => Promise.resolve(new TempLockFile())))
