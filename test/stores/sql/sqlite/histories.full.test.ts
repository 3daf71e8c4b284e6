import { DatabaseHarness } from '../../../properties/database-harness.ts'
import { declareHistories } from '../../../properties/databases.suite.ts'
import { TempLockFile } from './lock-file.ts'

declareHistories(
  'on SQLite',
  async () => {
    const file = new TempLockFile()
    return new DatabaseHarness(file, await file.openDriver())
  },
  30,
)
