/** The messages between the supervisor and the guardian of its command. Times are those of `monotonicMs`. */
import { constants } from 'node:os'

/** The command, and what it runs with. */
export interface CommandSpec {
  readonly file: string
  readonly args: readonly string[]
  /** The whole environment. */
  readonly env: NodeJS.ProcessEnv
  /** The inherited descriptors above 2. The guardian has them under the same numbers. */
  readonly descriptors: readonly number[]
  /** Whether the command takes over the terminal. */
  readonly foreground: boolean
  /** The time from TERM to KILL. TERM is sent at least this long before the lease ends. */
  readonly graceMs: number
  /** Until when the lock is guaranteed. */
  readonly untilMs: number
}

/** To the guardian. */
export type SupervisorMessage =
  | { readonly tell: 'start'; readonly order: CommandSpec }
  /** The lock was renewed. */
  | { readonly tell: 'until'; readonly untilMs: number }
  /** The supervisor received this signal. */
  | { readonly tell: 'signal'; readonly signal: NodeJS.Signals }
  /** The command has to end. */
  | { readonly tell: 'end' }

/** From the guardian. */
export type GuardianMessage =
  /** It accepts an order, and ignores the signals that are meant for the command. */
  | { readonly tell: 'ready' }
  | { readonly tell: 'started'; readonly group: number }
  | { readonly tell: 'unstartable'; readonly found: boolean; readonly message: string }
  /** The lease has nearly expired, and the command was sent TERM. */
  | { readonly tell: 'ending' }
  /** The command has ended, but its background processes have not. */
  | { readonly tell: 'lingering' }
  /** All of the command's processes have ended. `interrupted`: by Ctrl-C in its terminal. */
  | { readonly tell: 'ended'; readonly code: number; readonly interrupted: boolean }

/** Forwarded to the command's process group. */
export const TERMINATING_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT']

/** Forwarded to the command alone: servers handle these, while their workers would die. Only Linux has PWR. */
export const COMMAND_ONLY_SIGNALS: readonly NodeJS.Signals[] = (
  ['SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGABRT', 'SIGPWR', 'SIGWINCH'] as const
).filter((signal) => signal in constants.signals)

/** All forwarded signals. */
export const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = [...TERMINATING_SIGNALS, ...COMMAND_ONLY_SIGNALS]

/** How a terminal stops a job: by Ctrl-Z, or when it reads in the background. A stopped supervisor cannot renew. */
export const STOP_SIGNALS = ['SIGTSTP', 'SIGTTIN'] as const

/** A monotonic clock that all processes of a machine share. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
