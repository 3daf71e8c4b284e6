/**
 * SQLite runs one write at a time, so a process can be overtaken only before it sends its write. processes.full.test.ts
 * tests the file's own locking with separate processes and threads.
 */
import { describe } from 'vitest'
import { startForSuite } from '../../../contract/servers.js'
import { AdminClient } from '../../../contract/sql-environment.js'
import { connectRacers, declareRaces } from '../../../faults/databases/races.js'
import { overtakeBeforeSending, racesWithSweeper, SIZES } from '../../../faults/databases/races.suite.js'
import { TempLockFile } from './lock-file.js'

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
