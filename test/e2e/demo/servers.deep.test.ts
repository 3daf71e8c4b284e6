/** Runs the demo on an existing Redis, and without a server. */
import { writeFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { freePort } from '../../support/ports.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { isAlive, runDemo, startDemo, workerPids } from './run-demo.ts'
import { expectCounts, expectTurns, SHORT } from './assertions.ts'

describe('the demo on an existing Redis', { timeout: 60_000 }, () => {
  let server: RedisServer
  beforeEach(async () => {
    server = await startRedis()
    // The names of the demo's locks, without its prefix.
    await server.send('MSET', 'turn_lock', 'precious', 'counter_lock', '5')
  })
  afterEach(() => server.stop())

  async function expectOnlyOriginalKeys(): Promise<void> {
    expect(await server.send('INFO', 'keyspace')).toMatch(/^# Keyspace\s+db0:keys=2,\S+\s*$/)
    expect(await server.send('MGET', 'turn_lock', 'counter_lock')).toEqual(['precious', '5'])
  }

  it('uses REDIS_URL, removes its own keys afterwards and leaves other keys unchanged', async () => {
    const { code, stdout } = await runDemo(SHORT, { REDIS_URL: `${server.url}/3` })
    expect(code).toBe(0)
    expect(stdout).toContain(`:${server.port}/3, prefix holdfast_demo_`)
    expectTurns(stdout)
    expectCounts(stdout, 400)
    await expectOnlyOriginalKeys()
  })

  it('exits with 1 if an update is lost while the lock is held', async () => {
    const demo = startDemo(['--url', server.url, '--work-ms', '10', '--increments', '100'])
    const [, file = ''] = await demo.printed(/the number in (.+), 100 times/)
    await demo.printed(/ {2}with the lock/)
    while (demo.process.exitCode === null) {
      // The write fails once the demo has removed the file.
      await writeFile(file, '0'.padEnd(10), { flag: 'r+' }).catch(() => undefined)
      await sleep(1)
    }
    const { code, stdout } = await demo.ended
    expect(stdout).toMatch(/ {2}with the lock\n {2}✗ expected 400, got \d+: \d+ updates lost/)
    expect(code).toBe(1)
  })

  it.each([
    ['SIGINT', 130, /[AB] {2}acquired/],
    ['SIGTERM', 143, /updates lost/],
  ] as const)('stops its workers and releases its locks on %s', async (signal, exitCode, trigger) => {
    const demo = startDemo(['--url', server.url, '--work-ms', '1000', '--increments', '600'])
    await demo.printed(/A {2}requests/)
    await demo.printed(/B {2}requests/)
    await demo.printed(trigger)
    demo.process.kill(signal)
    const { code, stdout, stderr } = await demo.ended
    expect(stderr).toBe('')
    expect(code).toBe(exitCode)
    expect(workerPids(stdout).map(isAlive)).toEqual([false, false])
    await expectOnlyOriginalKeys()
  })

  it('exits with 1 and a one-line error if the server dies', async () => {
    const demo = startDemo(['--url', server.url])
    await demo.printed(/[AB] {2}acquired/)
    await server.kill()
    const { code, stderr } = await demo.ended
    expect(stderr).toMatch(/^demo: worker [AB]: .+\n$/)
    expect(code).toBe(1)
  })

  it('exits with 141 and releases its locks if stdout is closed', async () => {
    const demo = startDemo(['--url', server.url, '--work-ms', '1000'])
    await demo.printed(/[AB] {2}acquired/)
    demo.process.stdout?.destroy()
    await demo.ended
    expect(demo.process.exitCode).toBe(141)
    await expectOnlyOriginalKeys()
  })
})

describe('the demo without a server', { timeout: 60_000 }, () => {
  const NO_REDIS = { HOLDFAST_REDIS_SERVER: '/nowhere' }

  it('runs all workers in one process with --memory, and says so', async () => {
    const { code, stdout } = await runDemo([...SHORT, '--memory'], NO_REDIS)
    expect(code).toBe(0)
    expect(stdout).toContain('in memory, with all workers in this process')
    expectTurns(stdout)
    expectCounts(stdout, 400)
  })

  it('exits with 69 and hides the password if the server is unreachable', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const { code, stdout, stderr } = await runDemo(['--url', `redis://:secret@${address}`])
    expect({ code, stdout }).toEqual({ code: 69, stdout: '' })
    expect(stderr).toMatch(/^demo: [^\n]+\n$/)
    expect(stderr).toContain(address)
    expect(stderr).not.toContain('secret')
  })

  it('exits with 69 if the private Redis cannot be started', async () => {
    const { code, stdout, stderr } = await runDemo([], NO_REDIS)
    expect({ code, stdout }).toEqual({ code: 69, stdout: '' })
    expect(stderr).toMatch(/^demo: redis-server on port[^\n]+\n$/)
  })
})
