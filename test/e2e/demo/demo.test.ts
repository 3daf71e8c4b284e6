import { beforeAll, describe, expect, it } from 'vitest'
import { ensureRedisServer } from '../../../tools/servers/redis-server.mjs'
import { Link } from '../../support/link.js'
import { isAlive, rowsOf, runDemo, type Ended, type Row } from './run-demo.js'
import { expectCounts, expectTurns, SHORT } from './shown.js'

describe('the demo on a server of its own', { timeout: 60_000 }, () => {
  let run: Ended
  let rows: readonly Row[]
  beforeAll(async () => {
    await ensureRedisServer()
    run = await runDemo(SHORT, { NODE_ENV: 'production' })
    rows = rowsOf(run.stdout)
  }, 60_000)

  it('shows two processes taking turns, and a counter with and without the lock', () => {
    expect(run).toMatchObject({ code: 0, stderr: '' })
    expectTurns(run.stdout)
    expectCounts(run.stdout, 400)
  })

  it('shows what they send, the hash, and its time to live', () => {
    const sent = rows.filter((row) => row.sent).map(({ who, what }) => `${who} ${what}`)
    for (const what of ['acquire', 'renew', 'release'])
      expect(sent).toEqual(expect.arrayContaining([`A ${what}`, `B ${what}`]))
    expect(sent.filter((line) => line.endsWith(' subscribe'))).toHaveLength(1)
    const granted = rows.filter(({ what }) => what === 'has it')
    expect(granted).toHaveLength(2)
    for (const { rest } of granted) expect(rest).toMatch(/\{\w{4}…\d{4}: 1\} +\d+ ms$/)
    const last = rows.filter(({ what }) => what === 'released').at(-1)
    expect(last?.rest).toMatch(/ gone$/)
  })

  it('ends its server and its workers', async () => {
    const port = Number(/on port (\d+), database 13/.exec(run.stdout)?.[1])
    await expect(Link.open(port)).rejects.toThrow('ECONNREFUSED')
    const ready = rows.filter(({ what }) => what === 'ready')
    expect(ready).toHaveLength(2)
    for (const { rest } of ready) expect(isAlive(Number(/process (\d+)/.exec(rest)?.[1]))).toBe(false)
  })

  it('prints no control characters into a pipe', () => {
    expect(run.stdout).not.toContain('\u001B')
    expect(run.stdout).not.toContain('\r')
  })
})
