import { TempLockFile } from '../stores/sql/sqlite/lock-file.ts'
import { briefSuite } from './brief.suite.ts'
import { openForEachTest } from './harness.ts'

const file = openForEachTest(() => Promise.resolve(new TempLockFile()))

briefSuite(() => file().url)
