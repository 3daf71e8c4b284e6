import { TempLockFile } from '../stores/sql/sqlite/lock-file.js'
import { briefSuite } from './brief.suite.js'
import { openForEachTest } from './harness.js'

const file = openForEachTest(() => Promise.resolve(new TempLockFile()))

briefSuite(() => file().url)
