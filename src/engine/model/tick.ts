/**
 * The model of a scheduled job's records.
 *
 * - The stored tick only increases, so each tick is granted to at most one owner.
 * - A tick far ahead of the store's clock is refused, because it would suppress every tick before it.
 * - The run record is opaque text, which changes only by compare-and-set.
 */
import type { RecordReplace, TickClaim, TickRecord, TickReplies } from '../operations.ts'
import { FREE, withoutWake, type KeyState, type Transition } from './state.ts'

const RECORD_PATTERN = /^(\d{1,16}) (\S+)$/

/** Records a tick as started. `wallMs` is the store's wall clock. */
export function claim(
  state: KeyState,
  { atMs, owner, toleranceMs }: TickClaim,
  wallMs: number,
): Transition<TickReplies['tick.claim']> {
  const last = inspect(state).reply
  if (last.outcome === 'wrongType') return withoutWake(state, last)
  if (last.outcome === 'known' && atMs <= last.atMs)
    return withoutWake(state, { outcome: atMs === last.atMs && owner === last.owner ? 'granted' : 'taken' })
  const aheadMs = atMs - Math.floor(wallMs)
  if (aheadMs > toleranceMs) return withoutWake(state, { outcome: 'ahead', aheadMs })
  return withoutWake({ ...FREE, value: { kind: 'tick', atMs, owner } }, { outcome: 'granted' })
}

/** Reads the last tick. */
export function inspect(state: KeyState): Transition<TickReplies['tick.inspect']> {
  const { value } = state
  if (value === undefined) return withoutWake(state, { outcome: 'none' })
  if (value.kind !== 'tick') return withoutWake(state, { outcome: 'wrongType' })
  return withoutWake(state, { outcome: 'known', atMs: value.atMs, owner: value.owner })
}

/** Compares the last tick with the store's wall clock. */
export function inspectClock({ value }: KeyState, wallMs: number): TickReplies['clock.inspect'] {
  return {
    outcome: 'known',
    aheadMs: value?.kind === 'tick' ? Math.max(0, value.atMs - Math.floor(wallMs)) : 0,
  }
}

/** Reads the text of either record. */
export function inspectRecord({ value }: KeyState): TickReplies['record.inspect'] {
  if (value === undefined) return { outcome: 'known', text: '' }
  if (value.kind === 'tick') return { outcome: 'known', text: encodeTick(value) }
  return value.kind === 'run' ? { outcome: 'known', text: value.text } : { outcome: 'wrongType' }
}

/** Replaces or deletes a record, unless it has changed. */
export function replaceRecord(
  state: KeyState,
  { expected, text }: RecordReplace,
): Transition<TickReplies['record.replace']> {
  const stored = inspectRecord(state)
  if (stored.outcome === 'wrongType') return withoutWake(state, stored)
  if (stored.text === text) return withoutWake(state, { outcome: 'granted' })
  if (stored.text !== expected) return withoutWake(state, { outcome: 'taken', text: stored.text })
  return withoutWake(decodeRun(text), { outcome: 'granted' })
}

/** Returns the state of a run record with this text. */
export function decodeRun(text: string): KeyState {
  return text === '' ? FREE : { ...FREE, value: { kind: 'run', text } }
}

/** Returns the stored form of a tick record, which is the same on every store. */
export function encodeTick({ atMs, owner }: TickRecord): string {
  return `${String(atMs)} ${owner}`
}

/** Reverses {@link encodeTick}. Any other text is unrelated data. */
export function decodeTick(text: string): KeyState {
  const [, digits, owner] = RECORD_PATTERN.exec(text) ?? []
  if (owner === undefined) return { ...FREE, value: { kind: 'unrelated', hash: false } }
  return { ...FREE, value: { kind: 'tick', atMs: Number(digits), owner } }
}
