import { setTimeout as sleep } from 'node:timers/promises'
import { beforeEach, expect, test } from 'vitest'
import { currentSimulation } from '../../../sim/core/simulation.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { simulateSqlite } from '../../../sim/stores/sqlite.ts'
import { connect, lockFileForTest } from './lock-file.ts'

simulateEachTest()
beforeEach(() => simulateSqlite(currentSimulation()))

test('a lease in a simulated file expires on virtual time', async () => {
  const lock = (await connect(lockFileForTest().url)).lock('job')
  const lease = await lock.acquire({ leaseTime: 60_000 })
  await sleep(59_000)
  expect([lease.held, await lock.isLocked()]).toEqual([true, true])
  await sleep(1_001)
  expect(await lock.isLocked()).toBe(false)
})

test('a release in a simulated file wakes a waiter before its next poll', async () => {
  const { url } = lockFileForTest()
  const lease = await (await connect(url)).lock('job').acquire()
  const waiting = (await connect(url)).lock('job').acquire()
  await sleep(100)
  await lease.release()
  await waiting
  expect(performance.now()).toBeLessThan(110)
})

test('time passes while statements run on a simulated file', async () => {
  const lock = (await connect(lockFileForTest().url)).lock('job')
  const signal = AbortSignal.timeout(5)
  for (let count = 0; count < 200 && !signal.aborted; count++) await lock.isLocked()
  expect(signal.aborted).toBe(true)
})
