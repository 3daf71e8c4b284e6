import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { startWaiting } from '../../../contract/events.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { eventually } from '../../../support/eventually.js'
import { TS_LOADER } from '../../../support/ts-loader.js'

const PROGRAM = fileURLToPath(new URL('../waiter.program.ts', import.meta.url))

test("a killed waiter does not block a fair lock's queue for minutes", async () => {
  await using server = await startPostgres({ fast: true })
  await using holdfast = await Holdfast.connect(server.url)
  const lock = holdfast.fairLock('q')
  const lease = await lock.acquire()
  const waiter = spawn(process.execPath, ['--import', TS_LOADER, PROGRAM, server.url, 'q'], {
    stdio: 'ignore',
  })
  await eventually(async () => {
    for await (const { queue } of holdfast.locks()) if (queue.length > 0) return true
    return false
  }, 'the child process is queued')
  const next = await startWaiting({ until: eventually }, 'q', () => lock.acquire())
  waiter.kill('SIGKILL')
  await once(waiter, 'exit')
  await lease.release()
  expect((await next.promise).held).toBe(true)
}, 90_000)

test("an instance writes its own heartbeat for a fair lock wait, even while it takes part in another instance's multi-lock", async () => {
  await using server = await startPostgres({ fast: true })
  await using holder = await Holdfast.connect(server.url)
  await using coordinator = await Holdfast.connect(server.url)
  await using member = await Holdfast.connect(server.url)
  const leases = [await holder.fairLock('a').acquire(), await holder.fairLock('b').acquire()]
  const untilQueued = (count: number) =>
    eventually(async () => {
      let queued = 0
      for await (const { queue } of holder.locks()) queued += queue.length
      return queued === count
    }, `${count} waiters are queued`)

  const group = coordinator.multiLock([member.fairLock('a')]).using(() => undefined)
  await untilQueued(1)
  const own = member.fairLock('b').using(() => undefined)
  await untilQueued(2)
  const client = new pg.Client(server.url)
  await client.connect()
  const { rows: heartbeats } = await client.query(
    "SELECT name FROM holdfast_locks WHERE name LIKE 'holdfast_waits:%'",
  )
  await client.end()

  for (const lease of leases) await lease.release()
  await Promise.all([group, own])
  // One row each for the holder, which joined the queues to acquire, the coordinator and the member.
  expect(heartbeats).toHaveLength(3)
})
