/** Implements `holdfast run --every`. */
import { LeaseLostError, type Holdfast } from 'holdfast'
import { EXIT_CODES, Exit } from '../exit.js'
import { isInteractive } from '../output/print.js'
import { quoted } from '../output/text.js'
import { supervise, type CommandOutcome, type SupervisedCommand } from '../running/supervise.js'

interface TickRequest {
  /** The length of a window, in seconds. */
  readonly every: number
  readonly supervised: SupervisedCommand
  readonly signal: AbortSignal
  readonly conflictExitCode: number
  readonly verbose?: true
}

const SECOND_MS = 1_000

/** Runs a command, unless any host has already started it in the current window. @throws Exit */
export async function runTick(
  holdfast: Holdfast,
  name: string,
  request: TickRequest,
): Promise<CommandOutcome> {
  const { every, supervised, signal, conflictExitCode, verbose } = request
  // Validate the name now, so that a later RangeError can only mean a wrong clock.
  holdfast.lock(name)
  signal.throwIfAborted()
  const run = await holdfast
    .once(name, { every: Math.round(every * SECOND_MS) }, (lease) => {
      signal.throwIfAborted()
      return supervise(lease, supervised)
    })
    .catch(recoverOutcome)
  if (run.ran) return run.value
  if (run.reason === 'running')
    throw new Exit(conflictExitCode, `${quoted(name)} was skipped, because the previous run has not ended`)
  // Stay silent by default: all hosts but one end here, and cron mails any output.
  const isVerbose = verbose === true || isInteractive()
  throw new Exit(conflictExitCode, isVerbose ? `${quoted(name)} has already run in this window` : '')
}

function recoverOutcome(error: unknown): { readonly ran: true; readonly value: CommandOutcome } {
  // `supervise` has already decided whether the loss came before the end of the command.
  if (error instanceof LeaseLostError && error.value !== undefined)
    return { ran: true, value: error.value as CommandOutcome }
  throw error instanceof RangeError ? new Exit(EXIT_CODES.unavailable, error.message) : error
}
