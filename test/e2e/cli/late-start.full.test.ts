/** Tests a scheduled `holdfast run` whose store is down before it connects. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { startRedis } from '../../support/server.ts'
import { holdfast, startHoldfast } from './shell.ts'

const HOURLY = ['run', 'report', '--every', '1h']
const ECHO = ['-c', 'echo "$HOLDFAST_TICK"']
const AT = '2025-01-31T03:00:00.000Z'

test('waits for longer than 10 s in silence, unless --unavailable-after is set', async () => {
  await using server = await startRedis()
  await server.kill()
  const argv = ['run', 'report', '--at', AT]
  const patient = startHoldfast(server.url, ...argv, '-n', ...ECHO)
  const limited = await holdfast(server.url, ...argv, '--unavailable-after', '10', ...ECHO)
  expect(limited).toMatchObject({ code: 69, err: expect.stringContaining('ECONNREFUSED') as string })
  await sleep(5_000)
  await server.start()
  expect(await patient.ended).toMatchObject({ code: 0, out: `${AT}\n`, err: '' })
})

test('keeps the tick of its start, and says with -v why it waits', async () => {
  await using server = await startRedis()
  await server.kill()
  const run = startHoldfast(server.url, 'run', 'report', '--every', '1', '-v', ...ECHO)
  await run.waitForOutput('ECONNREFUSED')
  const restartedAtMs = Date.now()
  await server.start()
  const { code, out } = await run.ended
  expect(code).toBe(0)
  expect(Date.parse(out.trim())).toBeLessThan(restartedAtMs - 1_000)
})

test('a signal ends the wait', async () => {
  await using server = await startRedis()
  await server.kill()
  const run = startHoldfast(server.url, ...HOURLY, '-v', ...ECHO)
  await run.waitForOutput('Still trying')
  run.kill('SIGTERM')
  expect(await run.ended).toMatchObject({ code: 143, out: '' })
})

test('a run that is stopped while it waits in silence names the store and its error', async () => {
  await using server = await startRedis()
  await server.kill()
  const url = server.url.replace('//', '//app:secret@')
  const run = startHoldfast(url, ...HOURLY, ...ECHO)
  // This one gives up after 10 s, by when the first has failed several times.
  await holdfast(url, ...HOURLY, '--unavailable-after', '10', ...ECHO)
  run.kill('SIGTERM')
  const { code, err } = await run.ended
  expect(code).toBe(143)
  expect(err).toMatch(
    /^holdfast: 'report' was stopped while waiting for redis:.* The last error was: .*ECONNREFUSED.*\n$/,
  )
  expect(err).not.toContain('secret')
})

test('a refused login ends the wait', async () => {
  await using server = await startRedis()
  const url = server.url.replace('//', '//nobody:wrong@')
  expect(await holdfast(url, ...HOURLY, ...ECHO)).toMatchObject({
    code: 69,
    err: expect.stringContaining('WRONGPASS') as string,
  })
})

test('an address that is found invalid only when connecting is a usage error', async () => {
  await using server = await startRedis()
  expect(await holdfast(`redis+cluster://127.0.0.1:${server.port}/3`, ...HOURLY, ...ECHO)).toMatchObject({
    code: 64,
    err: expect.stringContaining('only database 0') as string,
  })
})
