/** The fenced lock as a pure state machine: the re-entrant lock, and a counter that grows with every grant. */
import type {
  AcquireReply,
  BadTokenReply,
  FencedAcquire,
  FencedAcquireReply,
  FencedPassReply,
  FencedRaise,
  FencedToken,
  FencedTokenReply,
  PassRequest,
  PassReply,
} from '../operations.js'
import * as lock from './lock.js'
import { withoutExpired, withoutWake, type KeyState, type Transition } from './state.js'

/** The model knows no names of keys. */
type Nameless<Reply> = Exclude<Reply, BadTokenReply> | Omit<BadTokenReply, 'key'>

type Known = Nameless<FencedTokenReply>

type Refused<Reply> = Exclude<Reply, { readonly outcome: 'granted' }>

/** A token has to be told exactly. */
const HIGHEST = Number.MAX_SAFE_INTEGER

/**
 * Takes the lock with a new token. A repeated copy of an attempt gets a higher one, too: the one before is
 * perhaps in use, perhaps it never arrived, and a number that nobody uses does no harm.
 */
export function acquire(
  before: KeyState,
  operation: FencedAcquire,
  nowMs: number,
): Transition<Nameless<FencedAcquireReply>> {
  return numbered<Refused<AcquireReply>>(
    before,
    lock.acquire(before, { ...operation, op: 'lock.acquire' }, nowMs),
    nowMs,
  )
}

/** Hands the lock on with a new token. */
export function pass(
  before: KeyState,
  operation: PassRequest<string>,
  nowMs: number,
): Transition<Nameless<FencedPassReply>> {
  return numbered<Refused<PassReply>>(before, lock.pass(before, operation, nowMs), nowMs)
}

/** The step of a plain lock, with a token if it is a grant. */
function numbered<Refusal extends { readonly outcome: string }>(
  before: KeyState,
  { state, reply, wake }: Transition<Refusal | Granted>,
  nowMs: number,
): Transition<Refusal | (Granted & { readonly token: number }) | Omit<BadTokenReply, 'key'>> {
  if (!isGranted(reply)) return { state, reply, wake }
  const last = state.token ?? 0
  if (last === 'foreign' || last >= HIGHEST)
    return withoutWake(withoutExpired(before, nowMs), { outcome: 'badToken' })
  const token = last + 1
  return { state: { ...state, token }, reply: { outcome: 'granted', token }, wake }
}

interface Granted {
  readonly outcome: 'granted'
}

function isGranted(reply: { readonly outcome: string }): reply is Granted {
  return reply.outcome === 'granted'
}

/** Raises the highest token to that of a store. */
export function raise(before: KeyState, { floor }: FencedRaise, nowMs: number): Transition<Known> {
  const state = withoutExpired(before, nowMs)
  const last = state.token ?? 0
  if (last === 'foreign') return withoutWake(state, { outcome: 'badToken' })
  const token = Math.max(last, floor)
  return withoutWake(token > last ? { ...state, token } : state, { outcome: 'known', token })
}

/** Reads the highest token. */
export function token(before: KeyState, _operation: FencedToken, nowMs: number): Transition<Known> {
  const state = withoutExpired(before, nowMs)
  const last = state.token ?? 0
  if (last === 'foreign') return withoutWake(state, { outcome: 'badToken' })
  return withoutWake(state, { outcome: 'known', token: last })
}
