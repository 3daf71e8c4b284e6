import { expect, onTestFinished, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { Connections } from '../../../../src/stores/sql/connections/connections.ts'
import { rowIdOf } from '../../../../src/stores/sql/dialects/names.ts'
import { SqlEngine } from '../../../../src/stores/sql/engine.ts'
import { Table } from '../../../../src/stores/sql/table.ts'
import { ManualClock } from '../../../../src/util/clock.ts'
import { TempLockFile } from './lock-file.ts'

const REFRESH_INTERVAL_MS = 10_000
const HEARTBEAT_ID = rowIdOf('holdfast_waits:client')

test('the heartbeat is refreshed every 10 s for as long as a caller waits for a fair lock', async () => {
  const file = new TempLockFile()
  const driver = await file.openDriver()
  const clock = new ManualClock()
  const limits = { clock, timeoutMs: 3_600_000 }
  const tableOptions = { table: { name: 'holdfast_locks' }, createTable: true }
  const engine = new SqlEngine(driver, { ...limits, ...tableOptions, connections: 1, listener: undefined })
  const connections = new Connections(driver, { ...limits, maxConnections: 1 })
  const table = new Table(connections, driver, tableOptions)
  onTestFinished(async () => {
    await engine.close()
    await engine.end()
    await connections.close()
    await file.stop()
  })
  const versionAfterInterval = async () => {
    await clock.advance(REFRESH_INTERVAL_MS)
    // The engine has one connection, so this read finishes after the refresh.
    await engine.execute({ op: 'lock.inspect', name: 'job' }, newDelivery())
    return (await table.readRows([HEARTBEAT_ID])).rows.get(HEARTBEAT_ID)?.version
  }
  await engine.execute({ op: 'lock.inspect', name: 'job' }, newDelivery())

  const subscription = engine.subscribe({ family: 'lock', name: 'job', owner: 'client:1' }, () => undefined)
  const versions = [await versionAfterInterval(), await versionAfterInterval(), await versionAfterInterval()]
  expect(versions).not.toContain(undefined)
  expect(new Set(versions).size).toBe(3)

  subscription.close()
  expect(await versionAfterInterval()).toBe(versions.at(-1))
})
