import { describe } from 'vitest'
import { openForEachTest } from '../../../contract/harness.ts'
import { OBJECT_NAMES } from '../../../contract/plan.ts'
import { simulateLockFiles } from '../../../contract/servers.ts'
import { declareSqlContracts } from '../../../contract/sql-contracts.ts'
import { TempLockFile } from './lock-file.ts'

/** Declares a third of the contract suites. */
export function declareContractShard(shard: 1 | 2 | 3): void {
  const objects = OBJECT_NAMES.filter((name, i) => name !== 'watch' && i % 3 === shard - 1)
  describe('on SQLite', () => {
    simulateLockFiles()
    const file = openForEachTest(() => Promise.resolve(new TempLockFile()))
    declareSqlContracts(file, { time: 'simulated', objects, depth: 'complete' })
  })
}
