import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { requirePosix } from '../support/requirements.js'

test('SIGTERM ends the current step of a test run, and no further step starts', () => {
  requirePosix()
  const driver = `import { runNode } from './tools/test/vitest.mjs'
    await runNode(['-e', 'process.kill(process.ppid); setTimeout(console.log, 20_000, "survived")'])
    console.log('next step')`
  const result = spawnSync(process.execPath, ['--input-type=module', '-e', driver], { encoding: 'utf8' })
  expect(result).toMatchObject({ status: 143, stdout: '' })
})
