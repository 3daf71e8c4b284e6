/** Implements `holdfast run` with `--every` or `--at`. */
import { subscribe } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import type { DiagnosisEvent, Holdfast, JobLease, OnceOptions, ReleaseOutcome, SkipReason } from 'holdfast'
import { EXIT_CODES, Exit } from '../exit.js'
import { jobNamed } from '../find-lock.js'
import { unlessAborted } from '../interruptible.js'
import { isInteractive, log } from '../output/print.js'
import { quoted } from '../output/text.js'
import { checkStartable } from '../running/startable.js'
import {
  supervise,
  type CommandOutcome,
  type SupervisedCommand,
  type WorkOutcome,
} from '../running/supervise.js'

/** The flags that select a tick. */
export interface TickOptions {
  /** The length of a window, in seconds. */
  readonly every?: number
  /** The scheduled time, in epoch milliseconds. */
  readonly at?: number
  readonly attempts?: number
}

interface TickRequest extends TickOptions {
  readonly supervised: SupervisedCommand
  readonly signal: AbortSignal
  readonly conflictExitCode: number
  readonly verbose?: true
}

interface StartedJob {
  readonly lease: JobLease
  /** Ends the job, so that `once` records its outcome and then releases the lease. */
  readonly end: (work: WorkOutcome) => Promise<ReleaseOutcome>
}

const SECOND_MS = 1_000

/** Runs a command, unless any host has already started its tick. @throws Exit */
export async function runTick(
  holdfast: Holdfast,
  name: string,
  request: TickRequest,
): Promise<CommandOutcome> {
  const { every, at, attempts, supervised, signal } = request
  // Validate the name now, so that a later RangeError can only mean a wrong clock.
  holdfast.lock(name)
  signal.throwIfAborted()
  const options = { at, attempts, every: every === undefined ? undefined : Math.round(every * SECOND_MS) }
  try {
    checkStartable([supervised.file, ...supervised.args])
  } catch (error) {
    // A host that would skip the tick anyway does not need the command.
    const reason = await unlessAborted(signal, findSkipReason(holdfast, name, options))
    throw reason === undefined ? error : await skipExit(holdfast, name, { ...request, reason })
  }
  const start = new Promise<StartedJob | SkipReason>((resolve, reject) => {
    const run: Promise<unknown> = holdfast
      .once(name, options, (lease) => {
        signal.throwIfAborted()
        return new Promise<void>((succeed, fail) => {
          const end = (work: WorkOutcome): Promise<ReleaseOutcome> => {
            // Subscribe only now, because the record of the end makes up for a start that was not recorded.
            subscribe('holdfast:diagnosis', warnIfUnrecorded)
            if (work === 'unknown') lease.markUnknown()
            if (work === 'failed') fail(new Error('The command failed'))
            else succeed()
            return run.then(() => lease.release())
          }
          resolve({ lease, end })
        })
      })
      // These have no effect once the job has started. From then on, `supervise` reports what goes wrong.
      .then((result) => resolve(result.ran ? 'done' : result.reason), reject)
  })
  const job = await unlessAborted(signal, start.catch(rethrowAsExit))
  if (typeof job === 'string') throw await skipExit(holdfast, name, { ...request, reason: job })
  const { lease, end } = job
  const env = {
    HOLDFAST_TICK: new Date(lease.tick.at).toJSON(),
    HOLDFAST_ATTEMPT: String(lease.tick.attempt),
  }
  return supervise(lease, { ...supervised, env }, end).catch(async (error: unknown) => {
    // The error may stand for a signal, so do not wait long for a store that is unreachable.
    await Promise.race([end('failed'), sleep(SECOND_MS, undefined, { ref: false })])
    throw error
  })
}

/** Returns why `once` would skip the current window, without claiming it. */
async function findSkipReason(
  holdfast: Holdfast,
  name: string,
  { every, attempts = 1 }: OnceOptions,
): Promise<SkipReason | undefined> {
  if (every === undefined || attempts > 1) return undefined
  // As in `once`, the end of a window belongs to the next one.
  const tick = Math.floor((Date.now() + Math.min(SECOND_MS, every / 10)) / every) * every
  // Read the lock first: a run that ends between the two reads has left its tick.
  const isLocked = await holdfast.lock(name).isLocked()
  const job = await jobNamed(holdfast, name)
  if (job !== undefined && job.tick >= tick) return 'done'
  return isLocked ? 'running' : undefined
}

function warnIfUnrecorded(event: unknown): void {
  const { kind, lock, message } = event as DiagnosisEvent
  if (kind === 'run-unrecorded')
    log(`${message}. ${quoted(lock)} may show as crashed, and --attempts may run it again`)
}

function rethrowAsExit(error: unknown): never {
  throw error instanceof RangeError ? new Exit(EXIT_CODES.unavailable, error.message) : error
}

async function skipExit(
  holdfast: Holdfast,
  name: string,
  {
    reason,
    every,
    at,
    attempts = 1,
    conflictExitCode,
    verbose,
  }: TickRequest & { readonly reason: SkipReason },
): Promise<Exit> {
  if (reason === 'running')
    return new Exit(
      conflictExitCode,
      `${quoted(name)} was skipped, because the previous run has not ended, or its lock is held by hand`,
    )
  const job = attempts > 1 ? await jobNamed(holdfast, name) : undefined
  const hasFailed = job?.outcome === 'failed' || job?.outcome === 'crashed'
  // With `-E 0`, the caller would take this skip for a success.
  if (hasFailed && (at ?? job.tick) === job.tick && (job.attempt ?? 0) >= attempts)
    return new Exit(
      conflictExitCode || EXIT_CODES.busy,
      `${quoted(name)} has ${job.outcome}, and has no attempts left`,
    )
  // Stay silent by default: all hosts but one end here, and cron mails any output.
  const message = `${quoted(name)} has already run ${every === undefined ? 'for this time or a later one' : 'in this window'}`
  return new Exit(conflictExitCode, verbose === true || isInteractive() ? message : '')
}
