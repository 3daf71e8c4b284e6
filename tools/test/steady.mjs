// `npm run steady`: shows that `npm cit` can be believed. Runs it ten times in a row (or as often as told), the last
// three beside a program that takes one core, and never looks at a test twice. Fewer than three all have it beside them.
import { spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const TIMES = 10
const BUSY_TIMES = 3
const logs = mkdtempSync(join(tmpdir(), 'holdfast-steady-'))

/** Resolves with whether it was green. All that it prints goes to the file. */
function runOnce(log) {
  const env = { ...process.env, HOLDFAST_CI: '' }
  const file = openSync(log, 'w')
  const child = spawn('npm', ['cit'], { cwd: root, env, stdio: ['ignore', file, file] })
  closeSync(file)
  return new Promise((done) => child.once('close', (code) => done(code === 0)))
}

/** A program that takes one core until it is killed, or we are gone. */
function takeOneCore() {
  const text = 'const parent = process.ppid; while (process.ppid === parent);'
  return spawn(process.execPath, ['-e', text], { stdio: 'ignore' })
}

/** One run, told in a line. */
async function run(number, isBusy) {
  const startedAt = performance.now()
  const log = join(logs, `${number}.log`)
  const rival = isBusy ? takeOneCore() : undefined
  try {
    const isGreen = await runOnce(log)
    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1)
    const where = isBusy ? ', one core taken' : ''
    console.log(`run ${number}: ${isGreen ? 'green' : `RED, see ${log}`}, ${minutes} min${where}`)
    return isGreen
  } finally {
    rival?.kill('SIGKILL')
  }
}

const times = Number(process.argv[2] ?? TIMES)
if (!Number.isInteger(times) || times < 1) {
  console.error(`usage: npm run steady [-- times]: times is a whole number from 1 on, not ${process.argv[2]}`)
  process.exit(2)
}
let green = 0
for (let i = 0; i < times; i++) if (await run(i + 1, i >= times - BUSY_TIMES)) green += 1
console.log(`${green} of ${times} runs were green`)
if (green < times) process.exitCode = 1
