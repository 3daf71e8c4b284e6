import { beforeAll, describe, expect, it } from 'vitest'
import { ensureRedisServer } from '../../../tools/servers/redis-server.mjs'
import { RespConnection } from '../../support/resp-connection.ts'
import { isAlive, runDemo, workerPids, type DemoResult } from './run-demo.ts'
import { expectCounts, expectTurns, SHORT } from './assertions.ts'

describe('the demo on a private Redis', { timeout: 60_000 }, () => {
  let run: DemoResult
  beforeAll(async () => {
    await ensureRedisServer()
    run = await runDemo(SHORT, { NODE_ENV: 'production' })
  }, 60_000)

  it('shows two processes taking turns, and a counter with and without the lock', () => {
    expect(run).toMatchObject({ code: 0, stderr: '' })
    expectTurns(run.stdout)
    expectCounts(run.stdout, 400)
  })

  it('shows the holder re-entering before the listener that it triggered', () => {
    expect(run.stdout).toMatch(
      /the holder +withdraws 50 with a hold count of 2: 50 left\n +the listener withdraws 10 with a hold count of 1: 40 left/,
    )
  })

  it('stops its server and its worker processes', async () => {
    const port = Number(/on port (\d+)/.exec(run.stdout)?.[1])
    await expect(RespConnection.open(port)).rejects.toThrow('ECONNREFUSED')
    expect(workerPids(run.stdout).map(isAlive)).toEqual([false, false])
  })

  it('writes no control characters to a pipe', () => {
    expect(run.stdout).not.toContain('\u001B')
    expect(run.stdout).not.toContain('\r')
  })
})
