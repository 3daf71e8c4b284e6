/** Tests the limit of 30 s on the guardian's start, in real time. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { startRedis } from '../../support/server.ts'
import { delayStartUntil, HANG_AT_START, REPORT_WAIT, startAfter } from './preload.ts'

test('run and elect release the lock and exit with 70 if their guardian does not start', async () => {
  await using server = await startRedis()
  const verbs = ['run', 'elect']
  const runs = verbs.map((verb) => startAfter(HANG_AT_START, server.url, `${verb} ${verb} -- echo begun`))
  for (const { ended } of runs) {
    const { code, out, err } = await ended
    expect({ code, out }).toEqual({ code: 70, out: '' })
    expect(err).toContain('limit on processes and threads')
  }
  expect(await server.send('EXISTS', ...verbs)).toBe(0)
}, 120_000)

test('the time for which holdfast itself is stopped does not count against its guardian', async () => {
  await using server = await startRedis()
  const resumed = join(server.dir, 'resumed')
  const argv = 'run stopped --lease 300 -- echo begun'
  const running = startAfter(delayStartUntil(resumed, REPORT_WAIT), server.url, argv)
  await running.waitForOutput('waiting for the guardian')
  running.kill('SIGSTOP')
  await sleep(32_000)
  running.kill('SIGCONT')
  await sleep(1_000)
  writeFileSync(resumed, '')
  expect(await running.ended).toMatchObject({ code: 0, out: 'begun\n' })
}, 120_000)

test('a command may run for longer than its guardian or its parent may take to start', async () => {
  await using server = await startRedis()
  // With the descriptors 3 to 9 in use, the command's parent is a Node.js process instead of a shell.
  const runs = ['', '3>&1 4>&1 5>&1 6>&1 7>&1 8>&1 9>&1'].map((redirections, i) =>
    startAfter('', server.url, `run long${i} -- sh -c 'sleep 33; echo finished' ${redirections}`),
  )
  for (const { ended } of runs) expect(await ended).toMatchObject({ code: 0, out: 'finished\n' })
}, 120_000)
