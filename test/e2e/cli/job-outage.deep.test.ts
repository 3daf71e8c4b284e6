/** Tests `holdfast run --at` in an outage that begins as the command ends. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { startProxy } from '../../support/proxy.ts'
import { startRedis } from '../../support/server.ts'
import { holdfast, startHoldfast, type RunningProcess } from './shell.ts'

/** Longer than `once` waits for the record (10 s), and than a release and `close()` would take after that. */
const OUTAGE_MS = 20_000
/** By then, holdfast has seen the command end, and no longer forwards a signal. */
const SIGNAL_AFTER_MS = 5_000
const ARGV = ['run', 'report', '--at', '2025-01-31T03:00:00Z', '--attempts', '2', '--require-success']

/** Runs a command that succeeds just after its store has become unreachable. */
async function succeedInOutage(
  grace: string,
): Promise<{ run: RunningProcess; url: string; endOutage: () => Promise<void> }> {
  const server = await startRedis()
  onTestFinished(() => server.stop())
  const proxy = await startProxy({ port: server.port })
  onTestFinished(() => proxy[Symbol.dispose]())
  const run = startHoldfast(
    proxy.url,
    ...ARGV,
    '--lease',
    '5m',
    '--grace',
    grace,
    '-c',
    'echo started; read line',
  )
  await run.waitForOutput('started')
  proxy.refuse()
  proxy.cutAll()
  run.type('\n')
  return { run, url: server.url, endOutage: () => proxy.accept() }
}

test.for([
  ['without a signal', undefined, 0],
  ['after SIGTERM', 'SIGTERM', 143],
] as const)(
  'a success is recorded if the store returns within --grace, %s',
  { timeout: 120_000 },
  async ([, signal, code]) => {
    const { run, url, endOutage } = await succeedInOutage('1m')
    await sleep(SIGNAL_AFTER_MS)
    if (signal !== undefined) run.kill(signal)
    await sleep(OUTAGE_MS - SIGNAL_AFTER_MS)
    await endOutage()
    expect(await run.ended).toMatchObject({ code, err: '' })
    expect(await holdfast(url, ...ARGV, '-c', 'echo again')).toMatchObject({ code: 0, out: '' })
  },
)

test('a second signal ends the wait for the store, with one warning', { timeout: 120_000 }, async () => {
  // The grace period outlasts the test.
  const { run } = await succeedInOutage('140')
  await sleep(SIGNAL_AFTER_MS)
  run.kill('SIGTERM')
  await sleep(SIGNAL_AFTER_MS)
  run.kill('SIGTERM')
  expect((await run.ended).err).toBe(
    "holdfast: The run could not be recorded: Holdfast was closed before the store answered. 'report' may show as crashed, and --attempts may run it again\n",
  )
})
