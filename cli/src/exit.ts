import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'

/** The CLI's exit codes. Codes 64 to 78 use the value from sysexits.h with the closest meaning. */
export const EXIT_CODES = {
  /** The lock is held by another process. The `-E` option overrides this code. */
  busy: 1,
  /** The command line is wrong. */
  usage: 64,
  /** The server is unreachable, or refuses the request. */
  unavailable: 69,
  /** An internal error occurred in holdfast, or in the guardian process that runs the command. */
  internal: 70,
  /** The lock was lost while the command was running. */
  lost: 76,
  /** The command is not executable. Shells use the same code. */
  notExecutable: 126,
  /** The command was not found. Shells use the same code. */
  notFound: 127,
  /** A process that was killed by a signal exits with this value plus the signal's number. */
  signal: 128,
} as const

/** The code that a shell reports for a process killed by this signal. */
export function codeOfSignal(signal: NodeJS.Signals): number {
  return EXIT_CODES.signal + constants.signals[signal]
}

/** Resolves to a child's exit code as a shell reports it. */
export async function waitForExitCode(child: ChildProcess): Promise<number> {
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null]
  return code ?? (signal === null ? EXIT_CODES.signal : codeOfSignal(signal))
}

/** Thrown to end the program with an exit code and an optional message. */
export class Exit extends Error {
  override readonly name: string = 'Exit'
  readonly code: number
  /**
   * Whether Ctrl-C caused the exit. If so, holdfast must end itself with SIGINT, because a shell script that
   * called holdfast would otherwise keep running.
   */
  readonly interrupted: boolean

  constructor(code: number, message = '', { interrupted = false } = {}) {
    super(message)
    this.code = code
    this.interrupted = interrupted
  }
}

/** Returns the `Exit` for a received signal: 128 plus its number, and no message. */
export function exitBySignal(signal: NodeJS.Signals): Exit {
  return new Exit(codeOfSignal(signal), '', { interrupted: signal === 'SIGINT' })
}
