/** Checks that the test runner reports periods in which the machine stalled. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'

const PROGRAM = `
import { StallMonitor } from ${JSON.stringify(new URL('../../tools/test/stalls.mjs', import.meta.url).href)}
const stalls = new StallMonitor()
// The monitoring thread reports asynchronously, so poll for its report.
process.stdin.once('data', () => setInterval(() => {
  if (stalls.summary().length === 0) return
  console.log(JSON.stringify(stalls.summary()))
  process.exit()
}, 50))
setTimeout(() => process.exit(), 20_000)
await stalls.started
console.log('ready')`

test('the stall detector reports a period in which the process was suspended', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM])
  const output: string[] = []
  child.stdout.on('data', (text: Buffer) => output.push(String(text)))
  await once(child.stdout, 'data')
  child.kill('SIGSTOP')
  await sleep(900)
  child.kill('SIGCONT')
  child.stdin.write('now\n')
  await once(child, 'exit')
  expect(output.join('')).toMatch(/the machine stalled .*for up to \d+\.\d s/)
})
