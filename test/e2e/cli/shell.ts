/** The command as people start it: real processes, and a real terminal. */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import { eventually } from '../../support/eventually.js'

/** The program that `npm run build` has made. */
export const PROGRAM: string = fileURLToPath(new URL('../../../cli/dist/holdfast.js', import.meta.url))

/** How it ended, and what it wrote. */
export interface CommandResult {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly out: string
  readonly err: string
}

/** A command under way. */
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

  /** Waits until it has written this. */
  async waitForOutput(text: string, timeoutMs?: number): Promise<void> {
    const isWritten = () => this.out.includes(text) || this.err.includes(text)
    const hasExited = () => this.child.exitCode !== null || this.child.signalCode !== null
    await eventually(() => isWritten() || hasExited(), `it writes ${JSON.stringify(text)}`, timeoutMs)
    if (!isWritten()) await this.ended
    if (!isWritten()) throw new Error(`It has ended without ${JSON.stringify(text)}: ${this.out}${this.err}`)
  }

  type(text: string): void {
    this.child.stdin?.write(text)
  }

  kill(signal: NodeJS.Signals): void {
    this.child.kill(signal)
  }
}

/** Starts `holdfast` with these words, without a terminal. */
export function startHoldfast(url: string, ...argv: readonly string[]): RunningProcess {
  return startInNewSession(process.execPath, [PROGRAM, ...argv], url)
}

/** The same, to its end. */
export function holdfast(url: string, ...argv: readonly string[]): Promise<CommandResult> {
  return startHoldfast(url, ...argv).ended
}

/** Runs a script of a shell on a terminal; `holdfast` is there a command. What is typed comes by `type`. */
export function onTerminal(url: string, script: string, shell = 'bash'): RunningProcess {
  const command = `holdfast() { "${process.execPath}" "${PROGRAM}" "$@"; }\nstty cols 120 rows 30\n${script}`
  const quoted = `'${command.replaceAll("'", `'\\''`)}'`
  return startInNewSession('script', ['-qefc', `${shell} -c ${quoted}`, '/dev/null'], url)
}

/** Starts any program in its own session, with `HOLDFAST_URL` set. */
export function startInNewSession(file: string, args: readonly string[], url: string): RunningProcess {
  // Of its own session: else it would find the terminal of whoever runs the tests.
  const child = spawn(file, args, {
    env: { ...process.env, HOLDFAST_URL: url, NO_COLOR: '1' },
    stdio: 'pipe',
    detached: true,
  })
  // A reader that has gone is no matter of the test.
  child.stdin.on('error', () => undefined)
  onTestFinished(() => {
    if (child.exitCode === null && child.signalCode === null) child.kill('SIGKILL')
  })
  return new RunningProcess(child)
}

/** The option of Node that runs this code before the program. It has no spaces or quotes. */
export function importOption(code: string): string {
  return `--import=data:text/javascript,${encodeURIComponent(code).replaceAll("'", '%27')}`
}

/** Whether a process is there and not dead, as some stay whom nobody has asked for how they ended. */
export function isAlive(pid: number): boolean {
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
