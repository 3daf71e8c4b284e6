import { escapeLines } from './text.ts'

/** Whether stderr is a terminal, as opposed to a log file or cron's mail. */
export function isInteractive(): boolean {
  return process.stderr.isTTY
}

/** Writes a message to stderr, with the prefix `holdfast:` and control characters escaped. */
export function log(message: string): void {
  process.stderr.write(`holdfast: ${escapeLines(message)}\n`)
}

/** Like `log`, but only if stderr is a terminal. */
export function logIfInteractive(message: string): void {
  if (isInteractive()) log(message)
}

/** Writes a line to stdout. */
export function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
