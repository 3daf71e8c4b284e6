import { DatabaseHarness } from '../../../properties/database-harness.js'
import { declareHistories } from '../../../properties/databases.suite.js'
import { TempLockFile } from './lock-file.js'

declareHistories(
  'on SQLite',
  async () => {
    const file = new TempLockFile()
    return new DatabaseHarness(file, await file.openDriver())
  },
  30,
)
