/** The latest release and today's version share every object in a SQLite file. */
import { TempLockFile } from '../../stores/sql/sqlite/lock-file.ts'
import { sharedObjectsSuite } from './shared-objects.suite.ts'
import { ServerStore } from './stores.ts'

// The first test creates the file with the release's code.
await sharedObjectsSuite(new ServerStore('sqlite', () => Promise.resolve(new TempLockFile())))
