/**
 * The model of a scheduled job's last tick.
 *
 * - The stored tick only increases, so each tick is granted to at most one owner.
 * - A tick far ahead of the store's clock is refused, because it would suppress every tick before it.
 */
import type { TickClaim, TickRecord, TickReplies } from '../operations.js'
import { FREE, withoutWake, type KeyState, type Transition } from './state.js'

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
