import type { SessionValidity } from './session.ts'

/**
 * The timing rules for a session with timeout T, as fractions of T.
 *
 * The ZooKeeper leader expires a session after T without activity. A follower reports client activity only
 * when it answers the leader's heartbeat, which is sent every half tick. Since T is at least two ticks, the
 * leader learns of a ping within T/4. The client therefore follows three rules:
 *
 * 1. It sends a ping every T/15, regardless of other traffic.
 * 2. It moves to the next server if a request or ping has had no reply for T/6, or longer if the ensemble
 *    is slow (see `ReplyTimeout`).
 * 3. When a write commits, the leader must have known of every ping answered at least T/4 before the write
 *    was sent. The session is thus alive until T after the latest such ping. This guarantee is capped at ⅔ T
 *    after the write, slightly less than what prompt replies give.
 */
const PING_INTERVAL_RATIO = 1 / 15
const REPLY_TIMEOUT_RATIO = 1 / 6
const LEADER_LAG_RATIO = 1 / 4
const MAX_VALIDITY_RATIO = 2 / 3

/** Returns the ping interval for a session timeout. */
export function pingIntervalMs(timeoutMs: number): number {
  return timeoutMs * PING_INTERVAL_RATIO
}

/** Returns how long the client waits for a reply at first, before it moves to another server. */
export function replyTimeoutMs(timeoutMs: number): number {
  return timeoutMs * REPLY_TIMEOUT_RATIO
}

/**
 * One instant as read from the monotonic clock and from the wall clock. Both are needed, because the
 * monotonic clock stops while the machine sleeps, and the wall clock can be set back.
 */
export interface ClockReading {
  readonly monotonicMs: number
  readonly wallMs: number
}

/** When a ping was sent, and when its reply arrived. */
export interface AnsweredPing {
  readonly sent: ClockReading
  readonly answeredAtMs: number
}

/**
 * Returns the initial list of answered pings for a new connection. The handshake is its first entry: like a
 * ping, it resets the session's timeout, and it reaches the ZooKeeper leader without delay.
 */
export function initialAnsweredPings(sent: ClockReading): readonly AnsweredPing[] {
  return [{ sent, answeredAtMs: -Infinity }]
}

/**
 * Adds an answered ping to the list, and drops the old pings that are no longer needed. A ping is dropped
 * once a newer ping has certainly been reported to the ZooKeeper leader.
 */
export function recordPing(
  pings: readonly AnsweredPing[],
  ping: AnsweredPing,
  timeoutMs: number,
): readonly AnsweredPing[] {
  const pingsKnownToLeader = pings.filter((earlierPing) =>
    hasReachedLeader(earlierPing, ping.answeredAtMs, timeoutMs),
  )
  return [...pings.slice(Math.max(0, pingsKnownToLeader.length - 1)), ping]
}

/** Computes how long the session is guaranteed to stay alive if a write that is sent now commits. */
export function validityOfWrite(
  pings: readonly AnsweredPing[],
  now: ClockReading,
  timeoutMs: number,
): SessionValidity {
  const lastKnownPing = pings.filter((ping) => hasReachedLeader(ping, now.monotonicMs, timeoutMs)).at(-1)
  const remainingMs = lastKnownPing === undefined ? 0 : timeoutMs - elapsedMs(lastKnownPing.sent, now)
  return {
    sentAtMs: now.monotonicMs,
    durationMs: Math.max(0, Math.min(timeoutMs * MAX_VALIDITY_RATIO, remainingMs)),
  }
}

/**
 * Whether enough time has passed since the ping's reply for the server to have reported the ping to the
 * ZooKeeper leader.
 */
function hasReachedLeader({ answeredAtMs }: AnsweredPing, nowMs: number, timeoutMs: number): boolean {
  return answeredAtMs <= nowMs - timeoutMs * LEADER_LAG_RATIO
}

/**
 * Returns the time since `start`. If the monotonic and wall clocks disagree, the longer time is used for
 * safety.
 */
function elapsedMs(start: ClockReading, now: ClockReading): number {
  return Math.max(now.monotonicMs - start.monotonicMs, now.wallMs - start.wallMs)
}
