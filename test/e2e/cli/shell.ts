/** Helpers that run the built CLI as a real process, optionally on a pseudo-terminal. */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { requireLinux } from '../../support/requirements.ts'

/** The path of the CLI script built by `npm run build`. */
export const PROGRAM: string = fileURLToPath(new URL('../../../cli/dist/holdfast.js', import.meta.url))

/** With these, a deprecation warning fails the command. */
const STRICT_FLAGS = ['--pending-deprecation', '--throw-deprecation']

/** The exit status and output of a finished process. */
export interface CommandResult {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly out: string
  readonly err: string
}

/** A child process and the output that it has written so far. */
export class RunningProcess {
  readonly child: ChildProcess
  readonly ended: Promise<CommandResult>
  out = ''
  err = ''

  constructor(child: ChildProcess) {
    this.child = child
    child.stdout?.on('data', (chunk) => (this.out += String(chunk)))
    child.stderr?.on('data', (chunk) => (this.err += String(chunk)))
    this.ended = once(child, 'close').then(([code, signal]) => ({
      code: code as number | null,
      signal: signal as NodeJS.Signals | null,
      out: this.out,
      err: this.err,
    }))
  }

  get pid(): number {
    return this.child.pid ?? 0
  }

  /** Waits until stdout or stderr contains `text`. Rejects if the process exits without writing it. */
  async waitForOutput(text: string, timeoutMs?: number): Promise<void> {
    const isWritten = () => this.out.includes(text) || this.err.includes(text)
    const hasExited = () => this.child.exitCode !== null || this.child.signalCode !== null
    await eventually(
      () => isWritten() || hasExited(),
      `the process writes ${JSON.stringify(text)}`,
      timeoutMs,
    )
    if (!isWritten()) await this.ended
    if (!isWritten())
      throw new Error(`The process exited without writing ${JSON.stringify(text)}: ${this.out}${this.err}`)
  }

  type(text: string): void {
    this.child.stdin?.write(text)
  }

  kill(signal: NodeJS.Signals): void {
    this.child.kill(signal)
  }
}

/** Starts `holdfast` with these arguments, without a terminal. */
export function startHoldfast(url: string, ...argv: readonly string[]): RunningProcess {
  return startInNewSession(process.execPath, [...STRICT_FLAGS, PROGRAM, ...argv], url)
}

/** Runs `holdfast` with these arguments, without a terminal, and resolves when it has exited. */
export function holdfast(url: string, ...argv: readonly string[]): Promise<CommandResult> {
  return startHoldfast(url, ...argv).ended
}

/** Runs a shell script on a pseudo-terminal, with `holdfast` defined as a function. Send keystrokes with `type`. */
export function onTerminal(url: string, script: string, shell = 'bash'): RunningProcess {
  const command = `holdfast() { "${process.execPath}" ${STRICT_FLAGS.join(' ')} "${PROGRAM}" "$@"; }\nstty cols 120 rows 30\n${script}`
  const quoted = `'${command.replaceAll("'", `'\\''`)}'`
  return startInNewSession('script', ['-qefc', `${shell} -c ${quoted}`, '/dev/null'], url)
}

/**
 * Starts any program in its own session, with `HOLDFAST_URL` set. Start only a few at once: Linux's autogroup
 * scheduling gives each session as much processor time as all test workers and their servers together.
 */
export function startInNewSession(file: string, args: readonly string[], url: string): RunningProcess {
  // Use a new session, or the child would inherit the test runner's terminal.
  const child = spawn(file, args, {
    env: { ...process.env, HOLDFAST_URL: url, NO_COLOR: '1' },
    stdio: 'pipe',
    detached: true,
  })
  // Ignore EPIPE if the child has already closed its stdin.
  child.stdin.on('error', () => undefined)
  onTestFinished(() => {
    if (child.exitCode === null && child.signalCode === null) child.kill('SIGKILL')
  })
  return new RunningProcess(child)
}

/** Returns a Node option that runs this code before the program. The option contains no spaces or quotes. */
export function importOption(code: string): string {
  return `--import=data:text/javascript,${encodeURIComponent(code).replaceAll("'", '%27')}`
}

/** Whether a process exists and is not a zombie. */
export function isAlive(pid: number): boolean {
  requireLinux()
  try {
    const [state = 'Z'] =
      readFileSync(`/proc/${String(pid)}/stat`, 'utf8')
        .split(') ')
        .at(-1) ?? ''
    return state !== 'Z'
  } catch {
    return false
  }
}
