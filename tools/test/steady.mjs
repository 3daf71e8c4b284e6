// `npm run steady`: looks for flaky tests. Runs `npm cit` (clean install and test) ten times, or the given
// number of times, without retries.
// During the last three runs, a busy loop occupies one core.
import { spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const DEFAULT_RUNS = 10
const RUNS_UNDER_LOAD = 3
const logFolder = mkdtempSync(join(tmpdir(), 'holdfast-steady-'))

/** Runs `npm cit` with its output in the log file, and resolves with whether it passed. */
function runOnce(logPath) {
  const env = { ...process.env, HOLDFAST_CI: '' }
  const logDescriptor = openSync(logPath, 'w')
  const child = spawn('npm', ['cit'], { cwd: root, env, stdio: ['ignore', logDescriptor, logDescriptor] })
  closeSync(logDescriptor)
  return new Promise((resolve) => child.once('close', (code) => resolve(code === 0)))
}

/** Starts a process that occupies one core until it is killed or its parent exits. */
function startBusyLoop() {
  const source = 'const parent = process.ppid; while (process.ppid === parent);'
  return spawn(process.execPath, ['-e', source], { stdio: 'ignore' })
}

/** Runs `npm cit` once and prints the result in one line. */
async function runAndReport(runNumber, underLoad) {
  const startedAt = performance.now()
  const log = join(logFolder, `${runNumber}.log`)
  const busyLoop = underLoad ? startBusyLoop() : undefined
  try {
    const passed = await runOnce(log)
    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1)
    const suffix = underLoad ? ', with one core busy' : ''
    console.log(`run ${runNumber}: ${passed ? 'passed' : `FAILED, see ${log}`}, ${minutes} min${suffix}`)
    return passed
  } finally {
    busyLoop?.kill('SIGKILL')
  }
}

const runCount = Number(process.argv[2] ?? DEFAULT_RUNS)
if (!Number.isInteger(runCount) || runCount < 1) {
  console.error(`usage: npm run steady [-- RUNS]: RUNS must be a positive integer, but is ${process.argv[2]}`)
  process.exit(2)
}
let passCount = 0
for (let i = 0; i < runCount; i++)
  if (await runAndReport(i + 1, i >= runCount - RUNS_UNDER_LOAD)) passCount += 1
console.log(`${passCount} of ${runCount} runs passed`)
if (passCount < runCount) process.exitCode = 1
