import { isDate } from 'node:util/types'
import { checkDuration, checkInteger, rejectUnknownKeys } from '../options/option-checks.js'
import { describeValue } from '../util/errors.js'

/** The options for each scheduled run (tick) of a job, as taken by `holdfast.cronCoordinator()`. */
export interface JobOptions {
  /**
   * Whether a tick may start while an earlier one is still running.
   * @defaultValue `false`
   */
  readonly overlap?: boolean | undefined
  /**
   * The longest time that one run may hold the job's lock, in milliseconds. After that, its signal aborts and
   * renewal stops, so that a run that hangs does not block all later ticks. Range: 1 to `Infinity`.
   * @defaultValue the `maxHold` option of the `Holdfast`
   */
  readonly maxHold?: number | undefined
}

/** Options of `holdfast.once()`. Set either `at` or `every`. */
export interface OnceOptions extends JobOptions {
  /**
   * The time for which the tick was scheduled, as a `Date` or in epoch milliseconds. It must be the same on
   * every host, so do not pass the current time.
   */
  readonly at?: Date | number | undefined
  /**
   * The job's period in milliseconds. The tick is the start of the current window of that length, counted from
   * the epoch on the caller's clock. A call in the last second (at most the last tenth) of a window belongs
   * to the next one, because timers can fire early.
   */
  readonly every?: number | undefined
}

/** Validated {@link JobOptions}. */
export interface ResolvedJobOptions {
  readonly overlap: boolean
  readonly maxHold: number | undefined
}

/** Validated {@link OnceOptions}. */
export interface ResolvedOnceOptions extends ResolvedJobOptions {
  /** The tick, in epoch milliseconds. */
  readonly atMs: number
}

const JOB_KEYS: ReadonlySet<string> = new Set<keyof JobOptions>(['overlap', 'maxHold'])
const ONCE_KEYS: ReadonlySet<string> = new Set(['at', 'every', ...JOB_KEYS])
const MAX_EARLY_MS = 1_000

/** Validates the options of `cronCoordinator()`. @throws TypeError or RangeError */
export function resolveJobOptions(options: JobOptions): ResolvedJobOptions {
  rejectUnknownKeys(options, JOB_KEYS, 'cron coordinator options')
  return checkJobOptions(options)
}

/** Validates the options of `once()`. `wallMs` is the caller's clock. @throws TypeError or RangeError */
export function resolveOnceOptions(options: OnceOptions, wallMs: number): ResolvedOnceOptions {
  rejectUnknownKeys(options, ONCE_KEYS, 'once options')
  const { at, every } = options
  if ((at === undefined) === (every === undefined))
    throw new TypeError(
      `once() needs either the at or the every option, but got ${at === undefined ? 'neither' : 'both'}`,
    )
  const atMs = at === undefined ? windowStart(wallMs, checkInteger(every, 'every')) : checkTime(at)
  return { ...checkJobOptions(options), atMs }
}

function checkJobOptions({ overlap = false, maxHold }: JobOptions): ResolvedJobOptions {
  if (typeof overlap !== 'boolean')
    throw new TypeError(`overlap must be a boolean, but is ${describeValue(overlap)}`)
  return { overlap, maxHold: checkDuration(maxHold, 'maxHold', { min: 1, max: Infinity }) }
}

function checkTime(at: unknown): number {
  if (isDate(at) && Number.isNaN(at.getTime())) throw new RangeError('at is an invalid Date')
  if (isDate(at) || typeof at === 'number') return checkInteger(at.valueOf(), 'at', 0)
  throw new TypeError(`at must be a Date or epoch milliseconds, but is ${describeValue(at)}`)
}

function windowStart(wallMs: number, everyMs: number): number {
  const earlyMs = Math.min(MAX_EARLY_MS, everyMs / 10)
  return Math.floor((wallMs + earlyMs) / everyMs) * everyMs
}
