import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.js'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { isAnyRunning } from '../../../support/databases/processes.js'
import { describeServer } from '../../../support/databases/server.suite.js'

describeServer('a PostgreSQL of the tests', startPostgres, POSTGRES_CLIENTS)

test('all processes of a server end with the one that started it, also when both cannot act', async () => {
  const program = fileURLToPath(new URL('paused.program.ts', import.meta.url))
  const child = spawn(process.execPath, ['--import', 'tsx', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [line] = (await once(child.stdout, 'data')) as [Buffer]
  const { pids, dir } = JSON.parse(line.toString()) as { pids: number[]; dir: string }
  expect(pids.length).toBeGreaterThan(1)
  expect(isAnyRunning(pids)).toBe(true)
  child.kill('SIGKILL')
  await eventually(() => !isAnyRunning(pids), 'they have ended')
  rmSync(dir, { recursive: true })
})
