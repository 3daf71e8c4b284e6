import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { isAnyRunning } from '../../../support/databases/processes.ts'
import { describeServer } from '../../../support/databases/server.suite.ts'
import { TS_LOADER } from '../../../support/ts-loader.ts'

describeServer('the PostgreSQL test server', startPostgres, POSTGRES_CLIENTS)

test('all processes of a paused test server exit when the process that started it is killed', async () => {
  const program = fileURLToPath(new URL('paused.program.ts', import.meta.url))
  const child = spawn(process.execPath, ['--import', TS_LOADER, program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [line] = (await once(child.stdout, 'data')) as [Buffer]
  const { pids, dir } = JSON.parse(line.toString()) as { pids: number[]; dir: string }
  expect(pids.length).toBeGreaterThan(1)
  expect(isAnyRunning(pids)).toBe(true)
  child.kill('SIGKILL')
  await eventually(() => !isAnyRunning(pids), "the server's processes have exited")
  rmSync(dir, { recursive: true })
})
