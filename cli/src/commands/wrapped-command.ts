/** Validation and exit codes for the command that `run` or `elect` starts. */
import type { HoldfastOptions } from 'holdfast'
import { holderNameOf } from '../connection.ts'
import { codeOfSignal, EXIT_CODES, Exit } from '../exit.ts'
import { log } from '../output/print.ts'
import { quoted } from '../output/text.ts'
import { checkEncoding } from '../running/encoding.ts'
import type { SupervisedCommand, CommandOutcome } from '../running/supervise.ts'
import { parseLeaseTimes, type LeaseFlags } from './lock-options.ts'

/** A command's file and arguments. */
export type CommandArgv = readonly [file: string, ...args: string[]]

/** The options that `run` and `elect` share. */
export interface HolderOptions extends LeaseFlags {
  readonly holder?: string
  readonly verbose?: true
}

/** Validates the command and its options before connecting. @throws Exit, InvalidArgumentError */
export function prepareCommand(
  argv: CommandArgv,
  options: HolderOptions,
): { readonly command: SupervisedCommand; readonly settings: HoldfastOptions } {
  const [file, ...args] = argv
  const { leaseMs, graceMs } = parseLeaseTimes(options)
  checkEncoding(argv)
  // Warn when running as PID 1, as in a container without an init process. PID 1 must reap orphaned
  // processes, but Node reaps only its own children, so zombies would accumulate.
  if (process.pid === 1)
    log(
      'Running as PID 1, where orphaned processes remain zombies. Start holdfast under an init such as tini',
    )
  return {
    command: { file, args, graceMs },
    settings: { lockWatchdogTimeout: leaseMs, identity: { name: options.holder ?? holderNameOf(file) } },
  }
}

/**
 * Returns the exit code that holdfast should use after the wrapped command has ended.
 * @throws Exit if the lock was lost, or if `--max-hold` or Ctrl-C ended the command
 */
export function exitCodeOf(
  name: string,
  { code, lost, exceededMaxHold, interrupted, forwardedSignals }: CommandOutcome,
): number {
  if (lost) throw new Exit(EXIT_CODES.lost, `${quoted(name)} was lost before the command had ended`)
  if (exceededMaxHold)
    throw new Exit(
      EXIT_CODES.lost,
      `The command was terminated because it held ${quoted(name)} for longer than --max-hold`,
    )
  if (interrupted) {
    // The terminal sent SIGINT only to the command's process group. Send SIGINT to holdfast's own process
    // group too, so that a script that called holdfast also stops.
    process.on('SIGINT', () => undefined)
    process.kill(0, 'SIGINT')
  }
  if (code === codeOfSignal('SIGINT') && (interrupted || forwardedSignals.has('SIGINT')))
    throw new Exit(code, '', { interrupted: true })
  return code
}
