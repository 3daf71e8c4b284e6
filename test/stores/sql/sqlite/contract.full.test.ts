import { declareContractsOn } from '../../../contract/sql-contracts.js'
import { TempLockFile } from './lock-file.js'

declareContractsOn('on SQLite', () => Promise.resolve(new TempLockFile()), { messages: true })
