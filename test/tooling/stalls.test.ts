/** Checks that the test runner reports periods in which the machine stalled. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'

const PROGRAM = `
import { StallMonitor } from ${JSON.stringify(new URL('../../tools/test/stalls.mjs', import.meta.url).href)}
const stalls = new StallMonitor()
process.stdin.once('data', () => setTimeout(() => {
  console.log(JSON.stringify(stalls.summary()))
  process.exit()
}, 200))
console.log('ready')`

test('the stall detector reports a period in which the process was suspended', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM])
  const output: string[] = []
  child.stdout.on('data', (text: Buffer) => output.push(String(text)))
  await once(child.stdout, 'data')
  // Give the monitoring thread time to start.
  await sleep(500)
  child.kill('SIGSTOP')
  await sleep(900)
  child.kill('SIGCONT')
  child.stdin.write('now\n')
  await once(child, 'exit')
  expect(output.join('')).toMatch(/the machine stalled .*for up to \d+\.\d s/)
})
