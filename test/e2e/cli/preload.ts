/** Helpers that run a test's code inside `holdfast` or its guardian. */
import { importOption, PROGRAM, startInNewSession, type RunningProcess } from './shell.ts'

/** Returns a shell statement that makes `holdfast` run this code at startup. */
export function preload(code: string): string {
  return `export NODE_OPTIONS='${importOption(code)}'`
}

/** Like `preload`, but for the guardian, which does not inherit NODE_OPTIONS. */
export function preloadInGuardian(code: string, codeInHoldfast = ''): string {
  return preload(`import { ChildProcess } from 'node:child_process'
    ${codeInHoldfast}
    const { spawn } = ChildProcess.prototype
    ChildProcess.prototype.spawn = function (options) {
      options.args.splice(1, 0, ${JSON.stringify(importOption(code))})
      return spawn.call(this, options)
    }`)
}

/** Keeps the guardian from installing its signal handlers until `file` exists or holdfast has exited. */
export function delayStartUntil(file: string, codeInHoldfast?: string): string {
  const wait = `import { existsSync } from 'node:fs'
    const parent = process.ppid
    process.stderr.write('starting')
    while (!existsSync(${JSON.stringify(file)}) && process.ppid === parent)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)`
  return preloadInGuardian(wait, codeInHoldfast)
}

/** Makes `holdfast` say when it starts to listen to its guardian. By then it holds the lock. */
export const REPORT_WAIT: string = `ChildProcess.prototype.on = function (event, listener) {
    if (event === 'message') process.stderr.write('waiting for the guardian')
    return this.addListener(event, listener)
  }`

/** Makes the guardian hang at start-up, as Node.js does without enough threads. It outlasts any test, but then exits. */
export const HANG_AT_START: string = preloadInGuardian(
  'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600_000); process.exit()',
  REPORT_WAIT,
)

/** Starts `holdfast` without a terminal, after a shell statement from this file. */
export function startAfter(statement: string, url: string, argv: string): RunningProcess {
  return startInNewSession('sh', ['-c', `${statement}\nexec "${process.execPath}" "${PROGRAM}" ${argv}`], url)
}
