/** The command `holdfast` where the locks are on ZooKeeper. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Holdfast } from '../../src/index.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { startZookeeper } from '../support/zookeeper/server.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

let server: DatabaseServer
beforeAll(async () => {
  server = await startZookeeper()
})
afterAll(() => server.stop())

/** Starts it with these words, and gives what it writes. Rejects if it does not end well. */
async function holdfast(...words: readonly string[]): Promise<string> {
  const program = ['--import', 'tsx', 'cli/src/main.ts', ...words, '--url', server.url]
  const env = { ...process.env, NO_COLOR: '1', HOLDFAST_URL: '' }
  return (await promisify(execFile)(process.execPath, program, { cwd: ROOT, env })).stdout
}

test('doctor says where the locks are, and that nothing is wrong', async () => {
  const said = await holdfast('doctor')
  expect(said).toMatch(new RegExp(`^\\d notes\\. Asked: 127\\.0\\.0\\.1:${String(server.port)}\\.$`, 'm'))
  expect(said).toContain('the locks are below /holdfast.')
})

test('show tells who holds a lock, and no time at which that ends', async () => {
  await using holder = await Holdfast.connect(server.url)
  await using lease = await holder.lock('busy').acquire()
  const said = await holdfast('show', 'busy')
  expect(said).toContain('busy (lock), held without a time limit\n')
  expect(said).toContain(lease.owner)
})
