/** Tests what keeps a process alive that uses `createHoldfast(address)` on Redis, and never closes it. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished } from 'vitest'
import { TS_LOADER } from '../../../support/ts-loader.ts'

const PROGRAM = fileURLToPath(new URL('idle-process.program.ts', import.meta.url))

/**
 * Expects a child process to finish the steps, and then to end by itself. `whileIdle` runs after the first output, and
 * the step `input` waits for it.
 */
export async function expectToEndAfter(
  { url, steps }: { url: string; steps: readonly string[] },
  whileIdle?: () => Promise<void>,
): Promise<void> {
  const args = ['--import', TS_LOADER, '--no-warnings', PROGRAM, url, ...steps]
  const ended = promisify(execFile)(process.execPath, args, { timeout: 100_000 })
  const { child } = ended
  onTestFinished(() => void child.kill())
  await Promise.race([new Promise((resolve) => child.stdout?.once('data', resolve)), ended])
  await whileIdle?.()
  child.stdin?.end()
  const { stdout } = await ended
  expect(stdout.split('\n').filter((line) => steps.includes(line))).toEqual(steps)
}
