/** Many shells increment a number in a file non-atomically under `holdfast run`, and some are killed midway. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { IS_FULL_MATRIX } from '../../support/matrix.ts'
import { startHoldfast } from './shell.ts'

const SHELLS = IS_FULL_MATRIX ? 60 : 24
const KILL_EVERY = 7
const CONCURRENCY = 12
const TIMEOUT_MS = 200_000

let server: RedisServer
let folder: string
beforeAll(async () => {
  server = await startRedis()
  folder = mkdtempSync(join(tmpdir(), 'holdfast-counter-'))
})
afterAll(async () => {
  await server.stop()
  rmSync(folder, { recursive: true })
})

test(
  'holdfast run loses no update to a shared counter, even when holders are killed',
  { timeout: 300_000 },
  async () => {
    const [number, journal] = [join(folder, 'number'), join(folder, 'journal')]
    writeFileSync(number, '0')
    writeFileSync(journal, '')
    // The counter is replaced atomically and then logged, so a shell killed before the `mv` changes nothing.
    const write = `n=$(cat ${number}); sleep 0.05; echo $((n + 1)) >${number}.$$; mv ${number}.$$ ${number}`
    const add = `echo in; ${write}; echo "$((n + 1))" >>${journal}`
    const runShell = async (script: string, isKilled: boolean): Promise<void> => {
      const shell = startHoldfast(server.url, 'run', '--lease', '3', 'sum', '--', 'sh', '-c', script)
      if (isKilled) {
        await shell.waitForOutput('in', TIMEOUT_MS)
        shell.kill('SIGKILL')
      }
      await shell.ended
    }
    const lanes = Array.from({ length: CONCURRENCY }, async (_, lane) => {
      for (let i = lane; i < SHELLS; i += CONCURRENCY) await runShell(add, i % KILL_EVERY === 0)
    })
    await Promise.all(lanes)
    // The last holder can be killed before it logs, so only a further shell makes the journal end at the counter.
    await runShell(`${write}; echo in; sleep 300`, true)
    await runShell(add, false)
    const steps = readFileSync(journal, 'utf8').trimEnd().split('\n').map(Number)
    expect(steps.length).toBeGreaterThanOrEqual(Math.floor(SHELLS - SHELLS / KILL_EVERY))
    // A shell killed between the `mv` and the log leaves a gap, but no number may appear twice.
    expect(steps).toEqual([...new Set(steps)].sort((a, b) => a - b))
    expect(Number(readFileSync(number, 'utf8'))).toBe(Math.max(...steps))
  },
)
