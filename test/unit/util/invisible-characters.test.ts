import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { TS_LOADER } from '../../support/ts-loader.ts'

const PROGRAM = fileURLToPath(new URL('invisible-characters.program.ts', import.meta.url))

test('up to ten names with an invisible character get one warning each, and are used unchanged', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', TS_LOADER, PROGRAM])
  const warnings = [...stdout.matchAll(/^HOLDFAST_INVISIBLE_CHARACTER The name '(.*)' contains (.*?)\./gm)]
  expect(warnings.map(([, name]) => name)).toEqual([
    String.raw`lock\u{d}`,
    String.raw`\u{feff}readWriteLock`,
    String.raw`leader\u{a0}`,
    String.raw`semaphore\u{200b}`,
    String.raw`permitSemaphore\u{200d}`,
    String.raw`countDownLatch\u{2028}`,
    String.raw`once\u{1b}`,
    String.raw`watch\u{9}`,
    String.raw`guärd\u{202e}`,
    String.raw`mutex 0\u{0}`,
  ])
  expect(warnings.slice(0, 2).map(([, , found]) => found)).toEqual([
    'a carriage return (Windows line ending)',
    'an invisible character',
  ])
  expect(stdout).toMatch(/^true false$/m)
})
