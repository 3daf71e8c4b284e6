import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { startRedis } from '../../../support/server.ts'
import { TS_LOADER } from '../../../support/ts-loader.ts'

const PROGRAM = join(import.meta.dirname, 'failed-connect.program.ts')

it('a process exits by itself after it has failed to connect to servers that never reply', async () => {
  await using first = await startRedis()
  await using second = await startRedis()
  first.pause()
  second.pause()
  const args = ['--import', TS_LOADER, PROGRAM, String(first.port), String(second.port)]
  const { stderr } = await promisify(execFile)(process.execPath, args, { timeout: 25_000 })
  expect(stderr).toBe('rejected,rejected,rejected\n')
})
