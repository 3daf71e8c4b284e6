import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { startWaiting } from '../../../contract/events.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { eventually } from '../../../support/eventually.js'

const PROGRAM = fileURLToPath(new URL('../waiter.program.ts', import.meta.url))

test("a killed waiter does not block a fair lock's queue for minutes", async () => {
  await using server = await startPostgres({ fast: true })
  await using holdfast = await Holdfast.connect(server.url)
  const lock = holdfast.fairLock('q')
  const lease = await lock.acquire()
  const waiter = spawn(process.execPath, ['--import', 'tsx', PROGRAM, server.url, 'q'], { stdio: 'ignore' })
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
