/** The command never leads its process group, because `exec setsid` would then fork and leave the lock behind. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { isAlive, PROGRAM, startInNewSession, type RunningProcess } from './shell.ts'

const HOLDFAST = `"${process.execPath}" "${PROGRAM}"`
const SCRIPTS = {
  'wrapper.sh': `trap 'kill -- -$$' INT; exec ./start.sh`,
  'start.sh': 'exec setsid ./work.sh',
  // It exits with 3 if it holds the lock.
  'work.sh': `! ${HOLDFAST} run -n "$HOLDFAST_LOCK_NAME" -- true 2>/dev/null && exit 3`,
}

let server: RedisServer
let folder: string
beforeAll(async () => {
  server = await startRedis()
  folder = mkdtempSync(join(tmpdir(), 'holdfast-group-'))
  for (const [file, text] of Object.entries(SCRIPTS))
    writeFileSync(join(folder, file), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
})
afterAll(async () => {
  rmSync(folder, { recursive: true })
  await server.stop()
})

const UNSHARE = process.getuid?.() === 0 ? ['--mount'] : ['--mount', '--map-root-user']
const STARTS: Record<string, (line: string) => RunningProcess> = {
  'through a shell': (line) => startInNewSession('sh', ['-c', line], server.url),
  'with the descriptors 3 to 9 in use': (line) =>
    startInNewSession('sh', ['-c', `${line} 3>&1 4>&1 5>&1 6>&1 7>&1 8>&1 9>&1`], server.url),
  'without /usr/bin/env': (line) =>
    startInNewSession(
      'unshare',
      [...UNSHARE, 'sh', '-c', `mount --bind /dev/null /usr/bin/env && ${line}`],
      server.url,
    ),
}

describe.for(Object.entries(STARTS))('a command that is started %s', ([, start]) => {
  const run = (command: string) => start(`cd "${folder}" && exec ${HOLDFAST} run $$ -- ${command}`)

  test('keeps the lock and its exit code across `exec setsid`, even if it has `kill -- -$$`', async () => {
    expect(await run('./wrapper.sh').ended).toMatchObject({ code: 3, out: '', err: '' })
  })

  test.for(['SIGTERM', 'SIGHUP'] as const)('gets %s, and decides the exit code', async (signal) => {
    const running = run(`sh -c 'trap "exit 4" ${signal.slice(3)}; echo ready; while :; do sleep 0.1; done'`)
    await running.waitForOutput('ready')
    running.kill(signal)
    expect(await running.ended).toMatchObject({ code: 4 })
  })

  test('is stopped in its own session when holdfast is killed', async () => {
    const running = run(`setsid sh -c 'echo "$$ ready"; exec sleep 600'`)
    await running.waitForOutput('ready')
    const pid = Number.parseInt(running.out)
    expect(isAlive(pid)).toBe(true)
    running.kill('SIGKILL')
    await eventually(() => !isAlive(pid), 'the command ends')
  })

  test('is reported if it is missing or killed', async () => {
    const missing = await run('./missing').ended
    expect([missing.code, missing.err]).toEqual([127, expect.stringContaining('./missing: not found')])
    expect(await run(`sh -c 'kill -KILL $$'`).ended).toMatchObject({ code: 137 })
  })
})
