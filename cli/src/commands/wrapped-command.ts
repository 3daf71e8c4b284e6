/** What `run` and `elect` share. */
import type { HoldfastOptions } from 'holdfast'
import { nameOf } from '../connection.js'
import { codeOfSignal, CODES, Exit } from '../exit.js'
import { say } from '../output/print.js'
import { quoted } from '../output/text.js'
import { checkEncoding } from '../running/encoding.js'
import { TERMINATING } from '../running/protocol.js'
import type { Command, Outcome } from '../running/supervise.js'
import { leaseTimes, type LeaseChoice } from './lock-options.js'

/** A command's file and arguments. */
export type Words = readonly [file: string, ...args: string[]]

/** The options of both commands. */
export interface HolderOptions extends LeaseChoice {
  readonly holder?: string
  readonly verbose?: true
}

/** Validates the command and its options before connecting. @throws Exit, InvalidArgumentError */
export function prepare(
  words: Words,
  options: HolderOptions,
): { readonly command: Command; readonly settings: HoldfastOptions } {
  const [file, ...args] = words
  const { leaseMs, graceMs } = leaseTimes(options)
  checkEncoding(words)
  // Node waits only for the children that it has spawned.
  if (process.pid === 1)
    say(
      'Running as PID 1, where orphaned processes remain zombies. Start holdfast under an init such as tini',
    )
  return {
    command: { file, args, graceMs },
    settings: { lockWatchdogTimeout: leaseMs, identity: { name: options.holder ?? nameOf(file) } },
  }
}

/** Whether a signal asked the command to end. */
export function wasAskedToEnd({ interrupted, passedOn }: Outcome): boolean {
  return interrupted || TERMINATING.some((signal) => passedOn.has(signal))
}

/** Returns the exit code. @throws Exit if the lock was lost, or `--max-hold` or Ctrl-C ended the command */
export function exitCodeOf(name: string, { code, lost, overran, interrupted, passedOn }: Outcome): number {
  if (lost) throw new Exit(CODES.lost, `${quoted(name)} was lost before the command had ended`)
  if (overran)
    throw new Exit(CODES.lost, `The command was ended because it held ${quoted(name)} for all of --max-hold`)
  if (interrupted) {
    // Ctrl-C was meant for our whole process group, but reached only the command's.
    process.on('SIGINT', () => undefined)
    process.kill(0, 'SIGINT')
  }
  if (code === codeOfSignal('SIGINT') && (interrupted || passedOn.has('SIGINT')))
    throw new Exit(code, '', { interrupted: true })
  return code
}
