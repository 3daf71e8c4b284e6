/** Runs test programs in child processes, for faults that stop or kill the process. */
import { spawn, type ChildProcessByStdio } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { eventually } from '../support/eventually.ts'
import { TS_LOADER } from '../support/ts-loader.ts'

/** Generous, because a loaded machine is slow to start a process. */
const PRINT_TIMEOUT_MS = 40_000

export interface ExitStatus {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

// `setpriv` kills the child when the test process dies, even by SIGKILL.
const SETPRIV = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path))

/** A program from `programs/` running in a child process. Disposing of it kills the process. */
export class Child implements AsyncDisposable {
  /** The lines written to stdout. */
  readonly lines: string[] = []
  /** The text written to stderr. */
  errors = ''
  readonly ended: Promise<ExitStatus>
  readonly #process: ChildProcessByStdio<null, Readable, Readable>

  constructor(program: string, args: readonly string[], nodeArgs: readonly string[] = []) {
    const file = fileURLToPath(new URL(`programs/${program}.ts`, import.meta.url))
    const argv = [process.execPath, ...nodeArgs, '--import', TS_LOADER, file, ...args]
    const [command = '', ...rest] =
      SETPRIV === undefined ? argv : [SETPRIV, '--pdeathsig', 'KILL', '--', ...argv]
    this.#process = spawn(command, rest, { stdio: ['ignore', 'pipe', 'pipe'] })
    createInterface(this.#process.stdout).on('line', (line) => this.lines.push(line))
    this.#process.stderr.on('data', (chunk: Buffer) => {
      this.errors += chunk.toString()
    })
    // Unlike 'exit', 'close' fires only after all output has been read.
    this.ended = once(this.#process, 'close').then(
      ([code, signal]: (number | NodeJS.Signals | null)[]) => ({ code, signal }) as ExitStatus,
    )
  }

  /** Resolves once the program has printed `line`, and rejects if it exits first. */
  async printed(line: string): Promise<void> {
    await eventually(
      () => this.lines.includes(line) || this.#process.exitCode !== null,
      `the program prints '${line}', not only:\n${this.lines.join('\n')}\n${this.errors}`,
      PRINT_TIMEOUT_MS,
    )
    if (!this.lines.includes(line)) throw new Error(`the program ended before '${line}':\n${this.errors}`)
  }

  kill(signal: NodeJS.Signals): void {
    this.#process.kill(signal)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.ended
  }
}
