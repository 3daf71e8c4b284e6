// Runs vitest with a reporter of our own, and gives back what it wrote down.
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { patternOf } from './retry.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Runs a program of Node's in the project's folder, and resolves with its exit code. */
export function node(args, env = {}) {
  const child = spawn(process.execPath, args, {
    cwd: root,
    env: { ...process.env, ...env },
    stdio: 'inherit',
  })
  // The terminal tells the child itself when it is to end; others tell us only.
  const end = () => child.kill('SIGTERM')
  process.on('SIGTERM', end)
  return new Promise((done) => {
    child.once('exit', (code) => {
      process.off('SIGTERM', end)
      done(code ?? 1)
    })
  })
}

/**
 * Runs the tests that `args` select.
 * @param {readonly string[]} args
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<import('./test-record.mjs').TestRecord>}
 */
export async function runVitest(args, env = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-test-'))
  const file = join(folder, 'record.json')
  const cli = join(createRequire(import.meta.url).resolve('vitest/package.json'), '..', 'vitest.mjs')
  try {
    const reporter = `--reporter=${join(root, 'tools/test/reporter.mjs')}`
    const code = await node([cli, 'run', reporter, ...args], { ...env, HOLDFAST_TEST_RECORD: file })
    const record = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : nothing()
    const { passed, failed, outside, withoutServer } = record
    if (failed.length + outside.length + withoutServer.length > 0) return record
    if (code !== 0) outside.push('an error outside of every test; see above')
    else if (passed === 0) outside.push(`no test ran: vitest ${args.join(' ')}`)
    return record
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Runs some tests of one file by themselves, and resolves with those that have passed. */
export async function runAgain(tests, env) {
  const [{ project, file }] = tests
  const names = tests.map(({ name }) => name)
  console.log(`\n== again, by ${tests.length === 1 ? 'itself' : 'themselves'}: ${names.join('; ')}`)
  const { passed, failed, outside } = await runVitest(
    ['--project', project, file, '-t', patternOf(names)],
    env,
  )
  if (outside.length > 0 || passed + failed.length !== tests.length) return []
  return tests.filter(({ name }) => !failed.some((other) => other.name === name))
}

function nothing() {
  return { passed: 0, skipped: [], failed: [], outside: [], withoutServer: [] }
}
