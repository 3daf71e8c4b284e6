/**
 * Helpers for the watch tests: a server with or without keyspace notifications, and watches that record their
 * events.
 */
import { expect } from 'vitest'
import type { Change, Holdfast, Watch, WatchKeys, WatchOptions } from '../../../../src/index.ts'
import { openFixture, type RedisFixture } from '../../../faults/support/fixture.ts'
import { eventually } from '../../../support/eventually.ts'

/** An interval long enough that no poll runs during a test. */
export const HOUR_MS = 3_600_000

/** A watch and the events that it has reported. */
export interface RecordedWatch {
  readonly watch: Watch
  readonly lines: string[]
  readonly changes: Change[]
  readonly errors: unknown[]
  /** Waits until the watch has reported exactly these lines since it started. */
  until(...lines: readonly string[]): Promise<void>
}

/** Starts a server with the given `notify-keyspace-events` setting. */
export function openWatchServer(flags: '' | 'KEA'): Promise<RedisFixture> {
  return openFixture(['--notify-keyspace-events', flags])
}

/** Starts a recording watch and waits for its first snapshot. The watch is closed when the test's server stops. */
export async function readyWatch(
  fixture: RedisFixture,
  holdfast: Holdfast,
  { keys, ...options }: WatchOptions & { readonly keys: WatchKeys },
): Promise<RecordedWatch> {
  const recorded = startWatch(holdfast, { keys, ...options })
  fixture.defer(() => recorded.watch.close())
  await recorded.watch.ready
  return recorded
}

/** Starts a recording watch without waiting for it to be ready. */
export function startWatch(
  holdfast: Holdfast,
  { keys, ...options }: WatchOptions & { readonly keys: WatchKeys },
): RecordedWatch {
  const [lines, changes, errors]: [string[], Change[], unknown[]] = [[], [], []]
  const onAny = (change: Change): void => {
    changes.push(change)
    lines.push(`${change.created ? 'create' : change.event} ${change.key}`)
  }
  const onError = (error: unknown): void => void errors.push(error)
  const all = { onChange: onAny, onDelete: onAny, onExpire: onAny, onError }
  const watch = holdfast.watch(keys, { ...all, ...options })
  const until = async (...expected: readonly string[]): Promise<void> => {
    await eventually(() => lines.length >= expected.length, `${expected.join()}, not ${lines.join()}`)
    expect(lines).toEqual(expected)
  }
  return { watch, lines, changes, errors, until }
}

/** Resolves when the watch is in this mode. */
export function untilMode({ watch }: RecordedWatch, mode: Watch['mode']): Promise<void> {
  return eventually(() => watch.mode === mode, `the mode is ${mode}`)
}
