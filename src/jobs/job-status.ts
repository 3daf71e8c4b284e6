/** Implements `Holdfast.jobs` and `Holdfast.resetJob`. */
import { events } from '../diagnostics.ts'
import { runNameOf, tickNameOf } from '../engine/operations/tick.ts'
import { ClosedError, UnavailableError, WrongTypeError } from '../errors.ts'
import type { CallRuntime } from '../lease/commands/call-runtime.ts'
import { isPermanentFailure, toEngineError, toUnavailableError } from '../lease/commands/failures.ts'
import { mapLimited } from '../lease/groups/concurrency-limiter.ts'
import type { Target } from '../lease/targets/target.ts'
import { globLiteral } from '../util/glob.ts'
import { JobStore } from './job-store.ts'
import { fetchRun, holdsLock, NO_RUN, runOfTick, type StoredRun } from './run-record.ts'

/** Options of `holdfast.jobs()`. */
export interface JobsOptions {
  /**
   * A Redis glob pattern for the job names, as for `locks()`. To match `*`, `?`, `[` or a backslash in a name, put a
   * backslash before it.
   * @defaultValue `'*'`
   */
  readonly pattern?: string | undefined
}

/**
 * How the last run of a job went.
 *
 * - `running`, `succeeded`, or `failed` if the job threw.
 * - `crashed`: the run has lost its lock without recording an end.
 * - `unknown`: it was started by the cron coordinator, could not be recorded, or returned after
 *   losing its lease or calling `markUnknown()`.
 */
export type JobOutcome = 'running' | 'succeeded' | 'failed' | 'crashed' | 'unknown'

/**
 * A job and its last run, as listed by `holdfast.jobs()`.
 *
 * Times are epoch milliseconds on the clock of the host that ran it. What was not recorded is undefined.
 * @category Run work once
 */
export interface JobStatus {
  /** The name in the store, without the `keyPrefix` of this `Holdfast`. */
  readonly name: string
  /** The latest tick that has started. */
  readonly tick: number
  /** How its latest attempt went. */
  readonly outcome: JobOutcome
  /** The number of that attempt, from 1. */
  readonly attempt: number | undefined
  /** When the attempt began. */
  readonly startedAt: number | undefined
  /** When the job returned or threw. */
  readonly endedAt: number | undefined
  /** The host, process id and application name, unless the process has `identity: false`. */
  readonly process:
    | {
        /** The machine's name. */
        readonly host: string
        /** The process id. */
        readonly pid: number
        /** The application's name, if set. */
        readonly name?: string | undefined
      }
    | undefined
  /** When the last successful run of any tick ended. */
  readonly lastSuccessAt: number | undefined
}

const TICK_PATTERN = /^(\d{1,16}) (\S+)$/

/** Lists the jobs whose stored names match the pattern, by name. @throws UnavailableError, ClosedError */
export async function listJobs(
  runtime: CallRuntime,
  pattern: string,
  prefix: string,
): Promise<readonly JobStatus[]> {
  if (runtime.closed) throw new ClosedError()
  const literalName = globLiteral(pattern)
  const names = literalName === undefined ? await scanJobNames(runtime, pattern) : [literalName]
  const fetchListed = (name: string): Promise<JobStatus | undefined> =>
    fetchStatus(new JobStore(runtime, { type: 'lock', name, displayName: name.slice(prefix.length) })).catch(
      (error: unknown) => {
        // A job that this user may not read probably belongs to another application.
        const isForbidden = error instanceof UnavailableError && isPermanentFailure(error)
        if (literalName === undefined && (isForbidden || error instanceof WrongTypeError)) return undefined
        throw error
      },
    )
  return (await Promise.all(mapLimited(names.sort(), fetchListed))).filter((job) => job !== undefined)
}

/**
 * Deletes a job's records. Resolves to whether it had a tick.
 *
 * That takes several steps. Meanwhile `jobs()` can show the outcome `unknown`, and two resets can both resolve to true.
 * A run that starts between the steps can keep its tick but lose its record.
 */
export async function resetJob(runtime: CallRuntime, job: Target): Promise<boolean> {
  if (runtime.closed) throw new ClosedError(job.displayName)
  const store = new JobStore(runtime, job)
  // Only what was read is deleted, so that a late copy of a request cannot erase a newer tick.
  const forget = (name: string, expected: string): Promise<{ readonly outcome: string }> =>
    store.send({ op: 'record.replace', name, expected, text: '' })
  const tick = await fetchTickText(store)
  let run: StoredRun
  do run = await fetchRunIfReadable(store)
  while (run.text !== '' && (await forget(runNameOf(job.name), run.text)).outcome === 'taken')
  const hadTick = TICK_PATTERN.test(tick)
  if (hadTick) await forget(tickNameOf(job.name), tick)
  // Another process may have deleted the records, while this one still reports the job's last success.
  events.reset.publish({ lock: job.displayName, type: 'lock', engine: runtime.commands.engine.name })
  return hadTick
}

async function scanJobNames(runtime: CallRuntime, pattern: string): Promise<string[]> {
  const names = new Set<string>()
  try {
    for await (const page of runtime.commands.engine.scanNames(tickNameOf(pattern)))
      for (const name of page) names.add(name.slice(tickNameOf('').length))
  } catch (error) {
    throw runtime.closed ? new ClosedError() : toUnavailableError(toEngineError(error), pattern, 'Jobs')
  }
  // The pattern matches run records too.
  for (const name of names) names.delete(runNameOf(name).slice(tickNameOf('').length))
  return [...names]
}

/** Resolves to undefined if the job has no tick. @throws what {@link JobStore.send} throws */
export async function fetchStatus(store: JobStore): Promise<JobStatus | undefined> {
  let [tickText, stored] = await Promise.all([fetchTickText(store), fetchRunIfReadable(store)])
  for (;;) {
    const [, digits, owner] = TICK_PATTERN.exec(tickText) ?? []
    if (owner === undefined) return undefined
    const tick = Number(digits)
    const run = runOfTick(stored.run, { atMs: tick, owner })
    const hasLostLock = run?.outcome === 'running' && !(await holdsLock(store, run))
    if (hasLostLock || run === undefined) {
      // The run may have ended, or the next one begun, between the reads.
      const [newTickText, newStored] = await Promise.all([fetchTickText(store), fetchRunIfReadable(store)])
      const hasChanged = newTickText !== tickText || newStored.text !== stored.text
      ;[tickText, stored] = [newTickText, newStored]
      if (hasChanged) continue
    }
    return {
      name: store.job.displayName,
      tick,
      outcome: hasLostLock ? 'crashed' : (run?.outcome ?? 'unknown'),
      attempt: run?.attempt,
      startedAt: run?.started,
      endedAt: run?.ended,
      process: run?.process,
      lastSuccessAt: stored.run?.success?.ended,
    }
  }
}

/** Unlike `tick.inspect`, this needs no permission to write. */
async function fetchTickText(store: JobStore): Promise<string> {
  return (await store.send({ op: 'record.inspect', name: tickNameOf(store.job.name) })).text
}

function fetchRunIfReadable(store: JobStore): Promise<StoredRun> {
  return fetchRun(store).catch((error: unknown) => {
    if (error instanceof WrongTypeError) return NO_RUN
    throw error
  })
}
