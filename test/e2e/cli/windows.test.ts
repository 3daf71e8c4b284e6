/** Runs the CLI with `process.platform` set to that of Windows. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { importOption, PROGRAM, startInNewSession } from './shell.ts'

const AS_WINDOWS = importOption("Object.defineProperty(process, 'platform', { value: 'win32' })")

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

const onWindows = (...argv: readonly string[]) =>
  startInNewSession(process.execPath, [AS_WINDOWS, PROGRAM, ...argv], server.url).ended

test.each(['run', 'elect'])('%s exits with 64 on Windows, names WSL and starts nothing', async (command) => {
  const { code, out, err } = await onWindows(command, 'job', '--', 'echo', 'started')
  expect({ code, out }).toEqual({ code: 64, out: '' })
  expect(err).toMatch(new RegExp(`${command} cannot stop its command on Windows.*WSL`))
})

test('the other commands are not refused on Windows', async () => {
  expect(await onWindows('ls')).toMatchObject({ code: 0 })
})
