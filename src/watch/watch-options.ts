import { abbreviate } from '../util/abbreviate.ts'
import { findGlobMistake } from '../util/glob.ts'
import type { ExclusiveLock } from '../locks/lock.ts'
import {
  checkFunction,
  checkBoolean,
  assertString,
  checkAbortSignal,
  checkDuration,
  checkKeyword,
  rejectUnknownKeys,
} from '../options/option-checks.ts'
import { describeValue } from '../util/errors.ts'
import { warnOfInvisibleCharacter } from '../util/invisible-characters.ts'
import type { WatchCallback, WatchErrorCallback } from './change.ts'

/** The keys to watch: one key, a list of keys, or a glob pattern. */
export type WatchKeys = string | readonly string[] | WatchPattern

/** Selects all keys that match a pattern. */
export interface WatchPattern {
  /** A pattern in Redis glob syntax: `*`, `?`, `[abc]`, and `\` to escape a character. */
  readonly pattern: string
}

/** Options for `holdfast.watch()`. */
export interface WatchOptions {
  /** Called when a key is created or its value changes. The callbacks in an array start in order. */
  readonly onChange?: WatchCallback | readonly WatchCallback[] | undefined
  /** Called when a key is deleted, renamed, moved or evicted. */
  readonly onDelete?: WatchCallback | readonly WatchCallback[] | undefined
  /** Called when a key expires. */
  readonly onExpire?: WatchCallback | readonly WatchCallback[] | undefined
  /**
   * Called when a callback fails, and once per outage when the keys cannot be read.
   * @defaultValue emit one process warning per watch
   */
  readonly onError?: WatchErrorCallback | readonly WatchErrorCallback[] | undefined
  /**
   * The poll interval in milliseconds, from 10 to 2^53−1. When keyspace notifications are available, the
   * watch polls only once every 10 intervals, to catch changes whose notifications were lost.
   * @defaultValue 1 000
   */
  readonly interval?: number | undefined
  /** Whether to use keyspace notifications when available. `'off'` always polls. @defaultValue `'auto'` */
  readonly notifications?: 'auto' | 'off' | undefined
  /**
   * The size in bytes up to which values are compared in full, from 0 to 2^53−1. Larger values are compared
   * by a sample, and up to 16 times this size also in full, but less often.
   * @defaultValue 65 536
   */
  readonly exactUpTo?: number | undefined
  /**
   * How many changes may be queued for the callbacks, or for each iterator, from 1 to 2^53−1. Beyond that, a
   * new change replaces the last queued change of the same key.
   * @defaultValue 1 000
   */
  readonly buffer?: number | undefined
  /** Ends the watch when aborted. Iterators then reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /**
   * Whether a watch with callbacks keeps the process alive. Regardless of this option, an iterator that is
   * waiting for a change keeps the process alive.
   * @defaultValue true
   */
  readonly keepAlive?: boolean | undefined
  /**
   * Runs the callbacks only in the process that holds this lock. The watch keeps the lock until it ends, so
   * use a dedicated lock.
   * @defaultValue no lock: the callbacks run in every process
   */
  readonly under?: ExclusiveLock | undefined
}

/** Validated watch options, with defaults applied. */
export interface ResolvedWatchOptions {
  readonly onChange: readonly WatchCallback[]
  readonly onDelete: readonly WatchCallback[]
  readonly onExpire: readonly WatchCallback[]
  readonly onError: readonly WatchErrorCallback[]
  readonly intervalMs: number
  readonly notifications: 'auto' | 'off'
  readonly exactBytes: number
  readonly buffer: number
  readonly signal: AbortSignal | undefined
  readonly keepAlive: boolean
  readonly under: ExclusiveLock | undefined
}

const MAX_OPTION_VALUE = Number.MAX_SAFE_INTEGER
const OPTION_NAMES: ReadonlySet<string> = new Set<keyof WatchOptions>([
  'onChange',
  'onDelete',
  'onExpire',
  'onError',
  'interval',
  'notifications',
  'exactUpTo',
  'buffer',
  'signal',
  'keepAlive',
  'under',
])

/** Checks the options of a watch and fills in the defaults. @throws TypeError or RangeError naming the option */
export function resolveWatchOptions(options: WatchOptions = {}): ResolvedWatchOptions {
  rejectUnknownKeys(options, OPTION_NAMES, 'watch options')
  return {
    onChange: checkCallbacksOption(options.onChange, 'onChange'),
    onDelete: checkCallbacksOption(options.onDelete, 'onDelete'),
    onExpire: checkCallbacksOption(options.onExpire, 'onExpire'),
    onError: checkCallbacksOption(options.onError, 'onError'),
    intervalMs: options.interval === undefined ? 1_000 : checkInterval(options.interval),
    notifications: checkKeyword(options.notifications, 'notifications', ['auto', 'off']) ?? 'auto',
    exactBytes: checkDuration(options.exactUpTo, 'exactUpTo', { min: 0, max: MAX_OPTION_VALUE }) ?? 65_536,
    buffer: checkDuration(options.buffer, 'buffer', { min: 1, max: MAX_OPTION_VALUE }) ?? 1_000,
    signal: options.signal === undefined ? undefined : checkAbortSignal(options.signal),
    keepAlive: options.keepAlive === undefined ? true : checkBoolean(options.keepAlive, 'keepAlive'),
    under: options.under === undefined ? undefined : checkLockOption(options.under),
  }
}

/** Validates a poll interval in milliseconds. @throws TypeError or RangeError */
export function checkInterval(value: number): number {
  // `checkDuration` returns undefined only for an undefined value; the fallback satisfies the type checker.
  return checkDuration(value, 'interval', { min: 10, max: MAX_OPTION_VALUE }) ?? value
}

/**
 * Validates the keys to watch. Returns the pattern as a string, or the keys as an array without duplicates.
 * @throws TypeError or RangeError
 */
export function resolveWatchKeys(keys: WatchKeys): string | readonly string[] {
  if (typeof keys === 'string') return [checkKey(keys)]
  if (isList(keys)) {
    if (keys.length === 0) throw new RangeError('There must be at least one key to watch')
    return [...new Set(keys.map((key) => checkKey(key)))]
  }
  if (typeof keys !== 'object' || (keys as object | null) === null)
    throw new TypeError(`What is watched must be a key, keys or { pattern }, but is ${describeValue(keys)}`)
  rejectUnknownKeys(keys, new Set(['pattern']), 'what is watched')
  const pattern = checkKey(keys.pattern, 'A pattern')
  const patternMistake = findGlobMistake(pattern)
  if (patternMistake !== undefined)
    throw new RangeError(`The pattern ${JSON.stringify(abbreviate(pattern))} is bad: ${patternMistake}`)
  return pattern
}

function isList(keys: WatchKeys): keys is readonly string[] {
  return Array.isArray(keys)
}

function checkKey(value: unknown, label = 'A key'): string {
  assertString(value, label)
  if (value.length === 0) throw new RangeError(`${label} must not be empty`)
  if (!value.isWellFormed())
    throw new RangeError(
      `${label} must be valid Unicode, but ${JSON.stringify(abbreviate(value))} has a lone surrogate`,
    )
  warnOfInvisibleCharacter(value)
  return value
}

function checkCallbacksOption<F>(value: F | readonly F[] | undefined, optionName: string): readonly F[] {
  if (value === undefined) return []
  const callbacks: readonly F[] = Array.isArray(value) ? (value as readonly F[]) : [value as F]
  return callbacks.map((callback) => checkFunction(callback, optionName))
}

function checkLockOption(value: unknown): ExclusiveLock {
  const candidate = value as Partial<ExclusiveLock> | null
  if (
    typeof candidate === 'object' &&
    typeof candidate?.acquire === 'function' &&
    typeof candidate.tryAcquire === 'function'
  )
    return value as ExclusiveLock
  throw new TypeError(`under must be a lock, but is ${describeValue(value)}`)
}
