/** What the waiting commands say about a store that keeps failing. They stay silent for 30 s, so one test has them all. */
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startRedis } from '../../support/server.ts'
import { onTerminal, startHoldfast } from './shell.ts'

const WARNING = /^holdfast: Still trying: .*OOM/gm

test('`elect` says why the store keeps it waiting, and `run` only with -v or on a terminal', async () => {
  await using full = await startRedis()
  await using healthy = await startRedis()
  await using denying = await startRedis()
  await full.send('CONFIG', 'SET', 'maxmemory', 1)
  await healthy.send('HSET', 'job', '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:1', '1')
  const run = ['job', '-w', '10m', '--', 'true']
  const quiet = startHoldfast(full.url, 'run', ...run)
  const busy = startHoldfast(healthy.url, 'run', '-v', ...run)
  const deposed = startHoldfast(denying.url, 'elect', 'job', '--lease', '4', '--', 'sleep', '600')
  await deposed.waitForOutput('Elected')
  await denying.send('ACL', 'SETUSER', 'default', '-@scripting')
  await deposed.waitForOutput('Lost leadership')
  const verbose = startHoldfast(full.url, 'run', '-v', ...run)
  const standby = startHoldfast(full.url, 'elect', 'leader', '--', 'true')
  const terminal = onTerminal(full.url, `holdfast run ${run.join(' ')}`)

  const speakers = [verbose, standby, terminal, deposed]
  const haveSpoken = (): boolean => speakers.every(({ out, err }) => (out + err).includes('Still trying'))
  await eventually(haveSpoken, 'the commands have warned', 90_000)
  await full.send('CONFIG', 'SET', 'maxmemory', 0)
  await healthy.send('DEL', 'job')

  for (const { ended } of [verbose, standby, terminal]) {
    const { code, out, err } = await ended
    expect([code, (out + err).match(WARNING)?.length]).toEqual([0, 1])
  }
  expect(deposed.err.match(/Still trying: .*NOPERM/g)).toHaveLength(1)
  expect(await quiet.ended).toMatchObject({ code: 0, err: '' })
  expect(await busy.ended).toMatchObject({ code: 0, err: "holdfast: Waiting for 'job'\n" })
}, 150_000)
