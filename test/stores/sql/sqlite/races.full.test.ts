/**
 * SQLite runs one write at a time, so a process can be overtaken only before it sends its write. processes.full.test.ts
 * tests the file's own locking with separate processes and threads.
 */
import { describe } from 'vitest'
import { startForSuite } from '../../../contract/servers.ts'
import { AdminClient } from '../../../contract/sql-environment.ts'
import { connectRacers, declareRaces } from '../../../faults/databases/races.ts'
import { overtakeBeforeSending, racesWithSweeper, SIZES } from '../../../faults/databases/races.suite.ts'
import { TempLockFile } from './lock-file.ts'

describe('on SQLite, if a process is overtaken before it sends its write', () => {
  const file = startForSuite(() => Promise.resolve(new TempLockFile()))
  const racers = startForSuite(() =>
    connectRacers({ slow: file().url, fast: file().url, others: file().url }),
  )
  const sweeper = startForSuite(() => AdminClient.open(file()))
  declareRaces(
    racesWithSweeper(() => sweeper().table),
    { racers, overtake: overtakeBeforeSending, sizes: SIZES },
  )
})
