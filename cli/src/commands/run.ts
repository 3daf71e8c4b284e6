import { setTimeout as sleep } from 'node:timers/promises'
import { describeAddress, WaitTimeoutError, WrongTypeError, type Holdfast } from 'holdfast'
import { withConnection, type StoreOptions } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { interruptible, unlessAborted } from '../interruptible.ts'
import { isInteractive, log } from '../output/print.ts'
import { quoted } from '../output/text.ts'
import { enclosingOwners, ParentWatch } from '../running/nesting.ts'
import { monotonicMs } from '../running/protocol.ts'
import { findStartError } from '../running/startable.ts'
import {
  supervise,
  wasAskedToEnd,
  type CommandOutcome,
  type SupervisedCommand,
} from '../running/supervise.ts'
import { adviseOnLockKind, describeHolders, isHeldByOwners } from './holders.ts'
import { acquireSelected, type Grant, type LockKindOptions } from './lock-options.ts'
import { runTick, type TickOptions } from './run-tick.ts'
import { exitCodeOf, prepareCommand, type HolderOptions, type CommandArgv } from './wrapped-command.ts'

/** The options of `holdfast run`. Durations are in seconds. */
export interface RunOptions extends StoreOptions, LockKindOptions, HolderOptions, TickOptions {
  readonly nonblock?: true
  readonly wait?: number
  readonly unavailableAfter?: number
  readonly stay?: true
  readonly maxHold?: number
  readonly conflictExitCode: number
}

interface AcquireRequest extends RunOptions {
  readonly signal: AbortSignal
  readonly deadlineMs: number
}

const SECOND_MS = 1_000
const REPORT_WAIT_AFTER_MS = 1_000
/**
 * With `--stay`, the process keeps running until the `--min-hold` time has passed. This extra delay lets the
 * library's `minHold` timer fire before the process exits.
 */
const STAY_MARGIN_MS = 50
const MAX_TIMER_MS = 2 ** 31 - 1

/** Runs a command while holding a lock, and returns the exit code. @throws Exit */
export async function run(name: string, argv: CommandArgv, options: RunOptions): Promise<number> {
  const { stay, minHold, attempts, unavailableAfter } = options
  const isTick = (options.every ?? options.at) !== undefined
  if (!isTick && (attempts ?? unavailableAfter) !== undefined)
    throw new Exit(EXIT_CODES.usage, '--attempts and --unavailable-after need --every or --at')
  if (stay === true && minHold === undefined) throw new Exit(EXIT_CODES.usage, '--stay needs --min-hold')
  const { command, settings } = prepareCommand(argv, options)
  const lockWaitSeconds = options.nonblock === true ? 0 : options.wait
  const waitSeconds = isTick ? unavailableAfter : lockWaitSeconds
  const deadlineMs = monotonicMs() + (waitSeconds ?? Infinity) * SECOND_MS
  const maxHoldMs = options.maxHold === undefined ? undefined : options.maxHold * SECOND_MS
  const startError = isTick ? findStartError(argv) : undefined
  const connectsLazily = isTick && startError === undefined
  const storeOptions = { ...options, connectsLazily, ...(waitSeconds !== undefined && { wait: waitSeconds }) }
  const outcome = await withConnection(storeOptions, settings, (holdfast) =>
    interruptible(async (signal) => {
      if (isTick)
        return runTick(holdfast, name, {
          ...options,
          signal,
          startError,
          supervised: { ...command, maxHoldMs },
        })
      const grant = await acquire(holdfast, name, { ...options, signal, deadlineMs })
      const stayUntilMs = monotonicMs() + (minHold ?? 0) * SECOND_MS + STAY_MARGIN_MS
      const commandOutcome = await runCommand(grant, { ...command, maxHoldMs }, signal)
      // On ZooKeeper, a lock cannot outlast its holder's session.
      const stays = stay ?? ((minHold ?? 0) > 0 && describeAddress(options.url).store === 'zookeeper')
      if (stays && !commandOutcome.lost && !wasAskedToEnd(commandOutcome)) await stayUntil(stayUntilMs)
      return commandOutcome
    }).catch(async (error: unknown) => {
      const advice =
        error instanceof WrongTypeError ? await adviseOnLockKind(holdfast, name, options) : undefined
      throw advice === undefined ? error : new Exit(EXIT_CODES.unavailable, advice)
    }),
  )
  return exitCodeOf(name, outcome)
}

async function runCommand(
  { lease, settleMinHold }: Grant,
  command: SupervisedCommand,
  signal: AbortSignal,
): Promise<CommandOutcome> {
  let hasStarted = false
  try {
    signal.throwIfAborted()
    // The shell that starts a command reports a missing interpreter only as the command's own exit code.
    const startError = settleMinHold && findStartError([command.file, ...command.args])
    if (startError !== undefined) throw startError
    return await supervise(lease, { ...command, onStart: () => (hasStarted = true) })
  } finally {
    await settleMinHold?.(hasStarted)
  }
}

/**
 * Keeps the process running until `endMs`, as the `--stay` option requests. A signal ends the wait early
 * without changing the exit code.
 */
function stayUntil(endMs: number): Promise<void> {
  const remainingStayMs = Math.min(Math.max(0, endMs - monotonicMs()), MAX_TIMER_MS)
  return interruptible((signal) => sleep(remainingStayMs, undefined, { signal }).catch(() => undefined))
}

async function acquire(holdfast: Holdfast, name: string, request: AcquireRequest): Promise<Grant> {
  const { signal, deadlineMs, conflictExitCode } = request
  const tryAcquireWithin = (waitMs: number, waitSignal = signal): Promise<Grant | undefined> =>
    acquireSelected(holdfast, name, { kind: request, waitMs, signal: waitSignal }).catch((error: unknown) => {
      if (error instanceof WaitTimeoutError) return undefined
      throw error
    })
  const parents = new ParentWatch(
    name,
    (owners) => isHeldByOwners(holdfast, name, { kind: request, owners }),
    conflictExitCode,
  )
  if (enclosingOwners().length > 0) {
    const grant = await tryAcquireWithin(0)
    if (grant !== undefined) return grant
    await unlessAborted(signal, parents.check())
  }
  const waitSignal = AbortSignal.any([signal, parents.start()])
  // Stay silent by default: a busy lock is normal when several hosts share a crontab, and cron mails any output.
  const verbose = request.verbose === true || isInteractive()
  const waitMessageTimer = setTimeout(() => {
    if (verbose) log(`Waiting for ${quoted(name)}`)
  }, REPORT_WAIT_AFTER_MS)
  const waitMs = Math.max(0, Math.ceil(deadlineMs - monotonicMs()))
  const grant = await tryAcquireWithin(waitMs, waitSignal).finally(() => {
    clearTimeout(waitMessageTimer)
    parents.stop()
  })
  if (grant !== undefined) return grant
  if (!verbose) throw new Exit(conflictExitCode, '')
  const holders = await unlessAborted(signal, describeHolders(holdfast, name, request))
  const lockStatusText = holders === undefined ? 'busy' : `still held by ${holders}`
  throw new Exit(conflictExitCode, `${quoted(name)} is ${lockStatusText}`)
}
