import { constants } from 'node:os'

/** The exit codes. Those from 64 to 78 are the closest ones in sysexits.h. */
export const EXIT_CODES = {
  /** The lock is busy; `-E` sets another code. */
  busy: 1,
  /** The command line is wrong. */
  usage: 64,
  /** The server is unreachable, or refuses the request. */
  unavailable: 69,
  /** This program or the command's guardian has failed. */
  internal: 70,
  /** The lock was lost while the command was running. */
  lost: 76,
  /** As in shells. */
  notExecutable: 126,
  notFound: 127,
  /** Plus the number of the signal. */
  signal: 128,
} as const

/** The code that a shell reports for a process killed by this signal. */
export function codeOfSignal(signal: NodeJS.Signals): number {
  return EXIT_CODES.signal + constants.signals[signal]
}

/** Ends the program with an exit code and an optional message. */
export class Exit extends Error {
  override readonly name: string = 'Exit'
  readonly code: number
  /** Caused by Ctrl-C. A calling script stops only if this process dies of SIGINT. */
  readonly interrupted: boolean

  constructor(code: number, message = '', { interrupted = false } = {}) {
    super(message)
    this.code = code
    this.interrupted = interrupted
  }
}

/** The silent exit after a signal. */
export function exitBySignal(signal: NodeJS.Signals): Exit {
  return new Exit(codeOfSignal(signal), '', { interrupted: signal === 'SIGINT' })
}
