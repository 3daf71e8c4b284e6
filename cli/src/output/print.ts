import { escapeLines } from './text.js'

/** Whether people read the messages, and not a log or a mail. */
export function isInteractive(): boolean {
  return process.stderr.isTTY
}

/** A message beside the output. */
export function log(message: string): void {
  process.stderr.write(`holdfast: ${escapeLines(message)}\n`)
}

/** The same where somebody reads along. */
export function logIfInteractive(message: string): void {
  if (isInteractive()) log(message)
}

/** A line of the output. */
export function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
