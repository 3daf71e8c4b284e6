/** The demo on a server that the user names, and without any. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { startRedis, type RedisServer } from '../../support/server.js'
import { isAlive, rowsOf, runDemo, startDemo } from './run-demo.js'
import { expectCounts, expectTurns, SHORT } from './shown.js'

describe('the demo on the user’s server', { timeout: 60_000 }, () => {
  let server: RedisServer
  beforeEach(async () => {
    server = await startRedis()
    // Names that the demo uses without its prefix.
    await server.send('MSET', 'turn_lock', 'precious', 'counter', '5')
  })
  afterEach(() => server.stop())

  async function expectTidy(): Promise<void> {
    expect(await server.send('INFO', 'keyspace')).toMatch(/^# Keyspace\s+db0:keys=2,\S+\s*$/)
    expect(await server.send('MGET', 'turn_lock', 'counter')).toEqual(['precious', '5'])
  }

  it('runs on the address in REDIS_URL, and removes its own keys and no others', async () => {
    const { code, stdout } = await runDemo(SHORT, { REDIS_URL: `${server.url}/3` })
    expect(code).toBe(0)
    expectTurns(stdout)
    expectCounts(stdout, 400)
    await expectTidy()
  })

  it('leaves MONITOR alone unless it is asked for', async () => {
    const plain = await runDemo(SHORT, { REDIS_URL: server.url })
    expect(await server.send('INFO', 'commandstats')).not.toContain('cmdstat_monitor')
    expect(rowsOf(plain.stdout).filter(({ sent }) => sent)).toEqual([])
    const asked = await runDemo([...SHORT, '--url', server.url, '--monitor'])
    expect(rowsOf(asked.stdout).filter(({ sent }) => sent)).not.toEqual([])
    expectTurns(asked.stdout)
  })

  it('ends with code 1 when an update is lost although the lock was held', async () => {
    const args = ['--url', server.url, '--work-ms', '10', '--increments', '100', '--pause-ms', '2']
    const demo = startDemo(args)
    const [, prefix = ''] = await demo.printed(/keys (holdfast-demo:\w+:)\*/)
    const thief = (async () => {
      while (demo.process.exitCode === null) {
        const locked = await server.send('EXISTS', `${prefix}counter_lock`)
        if (locked === 1) await server.send('DECR', `${prefix}counter`)
        await sleep(1)
      }
    })()
    const { code, stdout } = await demo.ended
    await thief
    await server.send('DEL', `${prefix}counter`)
    expect(stdout).toMatch(/✗ expected 400, got -?\d+: \d+ updates lost\n*$/m)
    expect(code).toBe(1)
  })

  it.each([
    ['SIGINT', 130, /\d+ {2}[AB] {4}has it/],
    ['SIGTERM', 143, /updates lost/],
  ] as const)('tidies up after %s', async (signal, exitCode, moment) => {
    const demo = startDemo(['--url', server.url, '--work-ms', '1000', '--increments', '600'])
    await demo.printed(/B {4}ready +process \d+/)
    await demo.printed(moment)
    demo.process.kill(signal)
    const { code, stdout, stderr } = await demo.ended
    expect(stderr).toBe('')
    expect(code).toBe(exitCode)
    for (const [, pid] of stdout.matchAll(/process (\d+)/g)) expect(isAlive(Number(pid))).toBe(false)
    await expectTidy()
  })

  it('ends in one line when the server goes away', async () => {
    const demo = startDemo(['--url', server.url])
    await demo.printed(/ {4}has it/)
    await server.kill()
    const { code, stderr } = await demo.ended
    expect(stderr).toMatch(/^demo: broke off: .+\n$/)
    expect(code).toBe(1)
  })

  it('stops when nobody reads any more', async () => {
    const demo = startDemo(['--url', server.url])
    await demo.printed(/ {4}has it/)
    demo.process.stdout?.destroy()
    await demo.ended
    expect(demo.process.exitCode).toBe(141)
    await eventually(async () => {
      return !String(await server.send('CLIENT', 'LIST')).includes('holdfast-demo')
    }, 'the demo has left the server')
    await expectTidy()
  })
})

describe('the demo without a server', { timeout: 60_000 }, () => {
  it('runs in memory when asked to, and says that it is one process', async () => {
    const { code, stdout } = await runDemo([...SHORT, '--memory'], { HOLDFAST_REDIS_SERVER: '/nowhere' })
    expect(code).toBe(0)
    expect(stdout).toContain('in this one process')
    expectTurns(stdout)
    expectCounts(stdout, 400)
  })

  it.each([
    [['--url', 'redis://:secret@127.0.0.1:1'], 'demo: cannot reach redis://:***@127.0.0.1:1'],
    [['story', '--url', 'redis://127.0.0.1:1'], 'demo: cannot reach redis://127.0.0.1:1'],
    [[], 'demo: redis-server on port'],
  ])('ends with code 69 and one line (%j)', async (args, line) => {
    const { code, stdout, stderr } = await runDemo(args, { HOLDFAST_REDIS_SERVER: '/nowhere' })
    expect(code).toBe(69)
    expect(stdout).toBe('')
    expect(stderr).toMatch(/^[^\n]+\n$/)
    expect(stderr).toContain(line)
  })
})
