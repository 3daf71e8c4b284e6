/** Runs on the oldest supported Node, where every promise and timer keeps the async context in which it was made. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { startRedis } from '../support/server.js'
import { TS_LOADER } from '../support/ts-loader.js'

test('an instance keeps neither the request that created it nor the leases of a loop', async () => {
  await using server = await startRedis()
  const args = [
    '--expose-gc',
    '--import',
    TS_LOADER,
    join(import.meta.dirname, 'retention.program.ts'),
    server.url,
  ]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(JSON.parse(stdout)).toEqual({ renewsInRequest: false, keepsRequest: false, leakingLoops: [] })
}, 90_000)
