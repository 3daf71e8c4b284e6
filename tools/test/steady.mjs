// `npm run steady`: checks that `npm cit` is not flaky. Runs it ten times (or the given number of times) without
// retries. During the last three runs, a busy loop occupies one core.
import { spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const DEFAULT_RUNS = 10
const RUNS_UNDER_LOAD = 3
const logs = mkdtempSync(join(tmpdir(), 'holdfast-steady-'))

/** Runs `npm cit` with its output in the log file, and resolves with whether it passed. */
function runOnce(log) {
  const env = { ...process.env, HOLDFAST_CI: '' }
  const file = openSync(log, 'w')
  const child = spawn('npm', ['cit'], { cwd: root, env, stdio: ['ignore', file, file] })
  closeSync(file)
  return new Promise((done) => child.once('close', (code) => done(code === 0)))
}

/** Starts a process that occupies one core until it is killed or its parent exits. */
function startBusyLoop() {
  const source = 'const parent = process.ppid; while (process.ppid === parent);'
  return spawn(process.execPath, ['-e', source], { stdio: 'ignore' })
}

/** Runs `npm cit` once and prints the result in one line. */
async function runAndReport(number, underLoad) {
  const startedAt = performance.now()
  const log = join(logs, `${number}.log`)
  const busyLoop = underLoad ? startBusyLoop() : undefined
  try {
    const passed = await runOnce(log)
    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1)
    const suffix = underLoad ? ', with one core busy' : ''
    console.log(`run ${number}: ${passed ? 'passed' : `FAILED, see ${log}`}, ${minutes} min${suffix}`)
    return passed
  } finally {
    busyLoop?.kill('SIGKILL')
  }
}

const runs = Number(process.argv[2] ?? DEFAULT_RUNS)
if (!Number.isInteger(runs) || runs < 1) {
  console.error(`usage: npm run steady [-- RUNS]: RUNS must be a positive integer, but is ${process.argv[2]}`)
  process.exit(2)
}
let passes = 0
for (let i = 0; i < runs; i++) if (await runAndReport(i + 1, i >= runs - RUNS_UNDER_LOAD)) passes += 1
console.log(`${passes} of ${runs} runs passed`)
if (passes < runs) process.exitCode = 1
