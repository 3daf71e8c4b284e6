import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { firstUseSuite, unconnected } from '../../../contract/first-use.suite.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { sqlEnvironment } from '../../../contract/sql-environment.ts'
import { eventually } from '../../../support/eventually.ts'
import { requirePosix } from '../../../support/requirements.ts'
import { lockFileForTest, openRaw, TempLockFile } from './lock-file.ts'

const file = startForSuite(() => Promise.resolve(new TempLockFile()))

firstUseSuite(() => file().url, { environment: () => sqlEnvironment(file()) })

test('the first call creates the file, and its hold ends with the process like any later one', async () => {
  const { url, path } = lockFileForTest()
  const holdfast = unconnected(url)
  const lock = holdfast.lock('first')
  expect(existsSync(path)).toBe(false)
  await using _lease = await lock.acquire()
  const rows = JSON.stringify((await openRaw(path)).prepare('SELECT doc FROM holdfast_locks').all())
  expect(rows.includes(`${String(process.pid)}@`)).toBe(engineOf(holdfast).traits.seesProcesses)
})

test('a holder learns that the file was deleted', async () => {
  requirePosix()
  const lockFile = lockFileForTest()
  const { signal } = await unconnected(lockFile.url).lock('deleted').acquire()
  await lockFile.stop()
  await eventually(() => signal.aborted, 'the lease is lost')
  expect(signal.reason).toMatchObject({ reason: 'stolen' })
})
