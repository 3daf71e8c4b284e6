/** NODE_OPTIONS is meant for the command, but Node applies it to `holdfast` too. */
import { randomUUID } from 'node:crypto'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { startAfter } from './preload.ts'
import { importOption, PROGRAM, startInNewSession, type RunningProcess } from './shell.ts'

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

function withOptions(options: string, ...argv: readonly string[]): RunningProcess {
  return startInNewSession('env', [`NODE_OPTIONS=${options}`, process.execPath, PROGRAM, ...argv], server.url)
}

test('holdfast passes NODE_OPTIONS to the command but not to its own supervisor process, and exits even if a preloaded module starts a timer', async () => {
  const options = importOption(`console.log(process.argv[1].split('/').at(-1)); setInterval(() => {}, 1_000)`)
  const running = withOptions(options, 'run', 'timer', '-c', 'echo "$NODE_OPTIONS"; exit 3')
  await running.waitForOutput(options)
  expect(running.out).toBe(`holdfast.js\n${options}\n`)
  expect(await running.ended).toMatchObject({ code: 3, err: '' })
})

test('the command also gets NODE_OPTIONS if no descriptor is left for a parent shell', async () => {
  const command = `-c 'echo "$NODE_OPTIONS"' 3>&1 4>&1 5>&1 6>&1 7>&1 8>&1 9>&1`
  const { ended } = startAfter('export NODE_OPTIONS=--no-deprecation', server.url, `run crowded ${command}`)
  expect(await ended).toMatchObject({ code: 0, out: '--no-deprecation\n' })
})

test('holdfast flushes all output to a slow reader before it exits', async () => {
  const name = 'n'.repeat(200)
  await Promise.all(
    Array.from({ length: 500 }, (_, index) =>
      server.send('HSET', `${name}${index}`, `${randomUUID()}:1`, '1'),
    ),
  )
  const script = `NODE_OPTIONS=$1 "$2" "$3" ls 'nn*' --json | { head -c 1; sleep 1; cat; }`
  const args = [importOption('setInterval(() => {}, 1_000)'), process.execPath, PROGRAM]
  const [slow, plain] = await Promise.all([
    startInNewSession('bash', ['-c', script, 'bash', ...args], server.url).ended,
    withOptions('', 'ls', 'nn*', '--json').ended,
  ])
  expect(plain.out.length).toBeGreaterThan(100_000)
  expect(slow.out).toHaveLength(plain.out.length)
})

test('holdfast does not exit before the command when a preloaded module installs a signal handler', async () => {
  const options = importOption(`process.on('SIGTERM', () => process.exit(0))`)
  const script = 'trap "exit 5" TERM; echo in; while :; do sleep 0.1; done'
  const running = withOptions(options, 'run', 'handler', '-c', script)
  await running.waitForOutput('in')
  running.kill('SIGTERM')
  expect(await running.ended).toMatchObject({ code: 5 })
  expect(await server.send('EXISTS', 'handler')).toBe(0)
})

test('holdfast closes its own --inspect port, so that the command can use it', async () => {
  const script = `read -r port; exec "${process.execPath}" --inspect=127.0.0.1:$port -p 'inspector.url()'`
  const running = withOptions('--inspect=127.0.0.1:0', 'run', 'inspect', '-c', script)
  await running.waitForOutput('For help')
  const [, port] = /127\.0\.0\.1:(\d+)/.exec(running.err) ?? []
  running.type(`${port}\n`)
  expect((await running.ended).out).toContain(`ws://127.0.0.1:${port}/`)
})
