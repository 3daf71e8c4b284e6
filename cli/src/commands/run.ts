import { setTimeout as sleep } from 'node:timers/promises'
import { WaitTimeoutError, type Holdfast } from 'holdfast'
import { connected, type Place } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { interruptible, unlessAborted } from '../interruptible.js'
import { isWatched, say } from '../output/print.js'
import { quoted } from '../output/text.js'
import { isNested, nestedMessage } from '../running/nesting.js'
import { monotonicMs } from '../running/protocol.js'
import { supervise } from '../running/supervise.js'
import { describeHolders, isHeldByParent } from './holders.js'
import { take, type AnyHeld, type LockChoice } from './lock-options.js'
import { exitCodeOf, prepare, wasAskedToEnd, type HolderOptions, type Words } from './wrapped-command.js'

/** The options of `holdfast run`. Times are seconds. */
export interface RunOptions extends Place, LockChoice, HolderOptions {
  readonly nonblock?: true
  readonly wait?: number
  readonly stay?: true
  readonly maxHold?: number
  readonly conflictExitCode: number
}

interface Wait extends RunOptions {
  readonly signal: AbortSignal
  readonly deadlineMs: number
}

const SECOND = 1_000
const REPORT_WAIT_AFTER_MS = 1_000
/** Lets the library's timer for `minHold` fire before the one for `--stay`. */
const STAY_MARGIN_MS = 50
const MAX_TIMER_MS = 2 ** 31 - 1

/** Runs a command under a lock and returns the exit code. @throws Exit */
export async function run(name: string, words: Words, options: RunOptions): Promise<number> {
  const { stay, minHold } = options
  if (stay === true && minHold === undefined) throw new Exit(CODES.usage, '--stay needs --min-hold')
  if (stay !== true) process.on('warning', suggestStay)
  const { command, settings } = prepare(words, options)
  const wait = options.nonblock === true ? 0 : options.wait
  const deadlineMs = monotonicMs() + (wait ?? Infinity) * SECOND
  const maxHoldMs = options.maxHold === undefined ? undefined : options.maxHold * SECOND
  const place = wait === undefined ? options : { ...options, wait }
  const outcome = await connected(place, settings, (holdfast) =>
    interruptible(async (signal) => {
      const held = await acquire(holdfast, name, { ...options, signal, deadlineMs })
      signal.throwIfAborted()
      const stayUntilMs = monotonicMs() + (minHold ?? 0) * SECOND + STAY_MARGIN_MS
      const ended = await supervise(held, { ...command, maxHoldMs })
      if (stay === true && !ended.lost && !wasAskedToEnd(ended)) await stayUntil(stayUntilMs)
      return ended
    }),
  )
  return exitCodeOf(name, outcome)
}

/** A signal ends this wait, and the exit code remains the command's. */
function stayUntil(endMs: number): Promise<void> {
  const ms = Math.min(Math.max(0, endMs - monotonicMs()), MAX_TIMER_MS)
  return interruptible((signal) => sleep(ms, undefined, { signal }).catch(() => undefined))
}

function suggestStay({ code }: NodeJS.ErrnoException): void {
  if (code === 'HOLDFAST_MIN_HOLD') say('--min-hold may not be kept: add --stay to wait until it is over')
}

async function acquire(holdfast: Holdfast, name: string, wait: Wait): Promise<AnyHeld> {
  const { signal, deadlineMs, conflictExitCode } = wait
  const attempt = (waitMs: number): Promise<AnyHeld | undefined> =>
    take(holdfast, name, { choice: wait, waitMs, signal }).catch((error: unknown) => {
      if (error instanceof WaitTimeoutError) return undefined
      throw error
    })
  if (isNested()) {
    const held = await attempt(0)
    if (held !== undefined) return held
    if (await unlessAborted(signal, isHeldByParent(holdfast, name, wait)))
      throw new Exit(conflictExitCode, nestedMessage(name))
  }
  // For a crontab on several hosts a busy lock is normal, and any output would be mailed.
  const verbose = wait.verbose === true || isWatched()
  const reminder = setTimeout(() => {
    if (verbose) say(`Waiting for ${quoted(name)}`)
  }, REPORT_WAIT_AFTER_MS)
  const held = await attempt(Math.max(0, Math.ceil(deadlineMs - monotonicMs()))).finally(() => {
    clearTimeout(reminder)
  })
  if (held !== undefined) return held
  if (!verbose) throw new Exit(conflictExitCode, '')
  const holders = await unlessAborted(signal, describeHolders(holdfast, name, wait))
  const state = holders === undefined ? 'busy' : `still held by ${holders}`
  throw new Exit(conflictExitCode, `${quoted(name)} is ${state}`)
}
