import { OBJECT_NAMES } from '../../../contract/plan.js'
import { declareContractsOn } from '../../../contract/sql-contracts.js'
import { TempLockFile } from './lock-file.js'

/** Declares a third of the contract suites. They mostly wait for timers, so three files finish sooner than one. */
export function declareContractShard(shard: 1 | 2 | 3): void {
  const objects = OBJECT_NAMES.filter((name, i) => name !== 'watch' && i % 3 === shard - 1)
  declareContractsOn('on SQLite', () => Promise.resolve(new TempLockFile()), {
    messages: true,
    objects,
    depth: 'complete',
  })
}
