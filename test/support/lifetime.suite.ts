/** Tests what keeps a process alive, for stores whose idle connections do not. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { test } from 'vitest'
import { connect } from '../../src/index.ts'
import { TS_LOADER } from './ts-loader.ts'

const program = fileURLToPath(new URL('lifetime.program.ts', import.meta.url))

/**
 * Runs the steps in a child process, which must exit by itself with code 0. Resolves to the finished steps.
 */
async function run(url: string, steps: readonly string[]): Promise<readonly string[]> {
  const args = ['--import', TS_LOADER, '--no-warnings', program, url, ...steps]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 50_000 })
  return stdout.trim().split('\n')
}

/** Declares the tests. `objects` are steps of the program that the store supports. */
export function lifetimeTests(url: () => string, objects: readonly string[]): void {
  test.concurrent('running callbacks and leader terms keep the process alive, but a held lease does not', async ({
    expect,
  }) => {
    const steps = [...objects, 'idle']
    expect(await run(url(), steps)).toEqual(steps)
  })

  test.concurrent('a callback that never ends does not keep the process alive after close()', async ({
    expect,
  }) => {
    expect(await run(url(), ['close'])).toEqual(['close'])
  })

  test.concurrent('after close(), a late job records its end and releases, and the process ends', async ({
    expect,
  }) => {
    expect(await run(url(), ['late'])).toEqual(['late'])
    await using holdfast = await connect(url())
    expect(await holdfast.jobs({ pattern: 'late' })).toMatchObject([{ outcome: 'unknown' }])
    expect(await holdfast.lock('late').isLocked()).toBe(false)
  })
}
