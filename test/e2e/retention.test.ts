/** Every timer and socket keeps the async context in which it was made. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { startRedis } from '../support/server.ts'
import { TS_LOADER } from '../support/ts-loader.ts'

async function runProgram(name: string, ...addresses: string[]): Promise<unknown> {
  const args = ['--expose-gc', '--import', TS_LOADER, join(import.meta.dirname, name), ...addresses]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  return JSON.parse(stdout)
}

test('an instance keeps neither finished requests nor the leases of a loop', async () => {
  await using server = await startRedis()
  expect(await runProgram('retention.program.ts', server.url)).toEqual({
    renewsInRequest: false,
    keepsRequest: false,
    keepsBodies: false,
    leakingLoops: [],
  })
}, 90_000)

test('no object keeps the data of a caller whose call has failed or whose lease is released', async () => {
  await using server = await startRedis()
  await using refusingServer = await startRedis()
  await refusingServer.send('CONFIG', 'SET', 'min-replicas-to-write', '1')
  // A latch's wait only reads, so also refuse the keys that start with "la".
  await refusingServer.send('ACL', 'SETUSER', 'default', 'resetkeys', '~[^l]*', '~l[^a]*')
  expect(await runProgram('caller-data.program.ts', server.url, refusingServer.url)).toEqual([])
}, 90_000)

test('no call leaves a record, timer or listener in memory that names its object', async () => {
  await using server = await startRedis()
  expect(await runProgram('own-records.program.ts', server.url)).toEqual(['control'])
}, 90_000)
