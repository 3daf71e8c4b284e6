import type { SessionValidity } from './session.js'

/**
 * The leader ends a session when it has not heard of it for its whole time-out T. Of clients at other servers it hears only with
 * these servers' answers to its own heartbeat, every half tick, and T is at least two ticks: T/4 after a server has heard of
 * a session, the leader has, too. So the rules are:
 *
 * 1. A ping goes out every T/15, whatever else is sent or received.
 * 2. A server that leaves something without an answer for T/6 is left for the next one.
 * 3. A committed write proves the session until T after the last ping that was answered T/4 before the write was sent: the leader
 *    knew of that ping when it took the write. With steady pings and quick answers this is a little more than ⅔ T after the write,
 *    and it never counts for more than that.
 */
const PING_INTERVAL_RATIO = 1 / 15
const REPLY_TIMEOUT_RATIO = 1 / 6
const LEADER_LAG_RATIO = 1 / 4
const MAX_VALIDITY_RATIO = 2 / 3

/** The pause between two pings. */
export function pingIntervalMs(timeoutMs: number): number {
  return timeoutMs * PING_INTERVAL_RATIO
}

/** How long a server may leave something without an answer. */
export function replyTimeoutMs(timeoutMs: number): number {
  return timeoutMs * REPLY_TIMEOUT_RATIO
}

/** A moment on two clocks: the monotonic one stands still while the machine sleeps, and the other may be set. */
export interface ClockReading {
  readonly monotonicMs: number
  readonly wallMs: number
}

/** A ping that was answered. */
export interface AnsweredPing {
  readonly sent: ClockReading
  readonly answeredAtMs: number
}

/** What is known after a greeting: of that the leader itself has heard before it was answered. */
export function pingsAfterHandshake(sent: ClockReading): readonly AnsweredPing[] {
  return [{ sent, answeredAtMs: -Infinity }]
}

/** Adds a ping, and forgets those that will not count any more. */
export function recordPing(
  pings: readonly AnsweredPing[],
  ping: AnsweredPing,
  timeoutMs: number,
): readonly AnsweredPing[] {
  const known = pings.filter((earlier) => hasReachedLeader(earlier, ping.answeredAtMs, timeoutMs))
  return [...pings.slice(Math.max(0, known.length - 1)), ping]
}

/** What a write proves that is sent now, if it is answered. */
export function validityOfWrite(
  pings: readonly AnsweredPing[],
  now: ClockReading,
  timeoutMs: number,
): SessionValidity {
  const last = pings.filter((ping) => hasReachedLeader(ping, now.monotonicMs, timeoutMs)).at(-1)
  const remainingMs = last === undefined ? 0 : timeoutMs - elapsedMs(last.sent, now)
  return {
    sentAtMs: now.monotonicMs,
    durationMs: Math.max(0, Math.min(timeoutMs * MAX_VALIDITY_RATIO, remainingMs)),
  }
}

/** Whether the leader surely knows of it. */
function hasReachedLeader({ answeredAtMs }: AnsweredPing, nowMs: number, timeoutMs: number): boolean {
  return answeredAtMs <= nowMs - timeoutMs * LEADER_LAG_RATIO
}

/** The longest time that may have passed. */
function elapsedMs(since: ClockReading, now: ClockReading): number {
  return Math.max(now.monotonicMs - since.monotonicMs, now.wallMs - since.wallMs)
}
