import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { ensureRedisServer } from '../../../../tools/servers/redis-server.mjs'
import { eventually } from '../../../support/eventually.ts'
import { TS_LOADER } from '../../../support/ts-loader.ts'

const PROGRAM = fileURLToPath(new URL('server-cleanup.program.ts', import.meta.url))

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

it.each(['SIGKILL', 'SIGTERM'] as const)(
  'test servers, even paused ones, exit when their parent process receives %s',
  async (signal) => {
    await ensureRedisServer()
    const child = spawn(process.execPath, ['--import', TS_LOADER, PROGRAM], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const [line] = (await once(createInterface(child.stdout), 'line')) as [string]
    const pids = JSON.parse(line) as number[]
    expect(pids).toHaveLength(3)
    expect(pids.every(isAlive)).toBe(true)
    child.kill(signal)
    await eventually(() => !pids.some(isAlive), 'all servers have exited')
  },
)
