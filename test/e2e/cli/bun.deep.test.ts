/** Runs the CLI on Bun. */
import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { ensureRuntime } from '../../../tools/servers/runtimes.mjs'
import { PROGRAM } from './shell.ts'

async function onBun(...argv: readonly string[]) {
  const env = { DO_NOT_TRACK: '1', HOLDFAST_URL: 'memory:' }
  const options = { env, encoding: 'utf8', timeout: 60_000 } as const
  return spawnSync(await ensureRuntime('bun'), ['--no-install', PROGRAM, ...argv], options)
}

test.each(['run', 'elect'])('%s exits with 64 on Bun, names Node.js and starts nothing', async (command) => {
  const { status, stdout, stderr } = await onBun(command, 'job', '--', '/bin/echo', 'started')
  expect({ status, stdout }).toEqual({ status: 64, stdout: '' })
  expect(stderr).toContain('on Bun. Run holdfast with Node.js')
})

test('the other commands are not refused on Bun', async () => {
  expect(await onBun('ls')).toMatchObject({ status: 0 })
})
