/** Runs a smoke test of the packed package on a runtime other than Node.js. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { ensureRuntime } from '../../../tools/servers/runtimes.mjs'
import { startRedis } from '../../support/server.ts'
import { PackedPackage } from './consumer.ts'

const STEPS = ['exclusion', 'nesting', 'renewal', 'loss', 'singleFlight']
/** Keeps the runtimes from contacting their makers. */
const OFFLINE = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }

/** Declares the smoke test. `args` precede the program's name. */
export function smokeTest(runtime: 'bun' | 'deno', args: readonly string[], host = '127.0.0.1'): void {
  test(`on ${runtime} with ${host}, the package works without warnings, and the process exits by itself`, async () => {
    const executable = await ensureRuntime(runtime)
    await using server = await startRedis()
    using packed = new PackedPackage()
    const project = packed.project(runtime)
    project.write('smoke.mjs', readFileSync(new URL('runtime-smoke.mjs', import.meta.url), 'utf8'))
    const addresses = [
      'memory:smoke',
      server.url.replace('127.0.0.1', host),
      `sqlite:${join(project.folder, 'locks.db')}`,
    ]
    const { stdout, stderr } = await promisify(execFile)(executable, [...args, 'smoke.mjs', ...addresses], {
      cwd: project.folder,
      env: { ...OFFLINE, HOME: project.folder, NO_COLOR: '1' },
      timeout: 120_000,
    })
    const passed = addresses.flatMap((address) => STEPS.map((step) => `${new URL(address).protocol} ${step}`))
    expect({ lines: stdout.trimEnd().split('\n'), stderr }).toEqual({ lines: passed, stderr: '' })
  })
}
