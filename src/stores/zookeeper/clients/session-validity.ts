import type { SessionValidity } from './session.js'

/**
 * The leader expires a session when it has seen no activity for the session timeout T. It learns of activity
 * on a follower only from the follower's reply to its heartbeat, which it sends every half tick. T is at
 * least two ticks, so the leader knows of a ping at most T/4 after a follower has received it. The client
 * therefore follows three rules:
 *
 * 1. It sends a ping every T/15, regardless of other traffic.
 * 2. It moves to the next server if a request or ping has had no reply for T/6.
 * 3. After a committed write, the session is valid until T after the last ping that was answered at
 *    least T/4 before the write was sent, since the leader knew of that ping when it accepted the
 *    write. With prompt replies this is slightly more than ⅔ T after the write. It is capped at ⅔ T.
 */
const PING_INTERVAL_RATIO = 1 / 15
const REPLY_TIMEOUT_RATIO = 1 / 6
const LEADER_LAG_RATIO = 1 / 4
const MAX_VALIDITY_RATIO = 2 / 3

/** Returns the ping interval for a session timeout. */
export function pingIntervalMs(timeoutMs: number): number {
  return timeoutMs * PING_INTERVAL_RATIO
}

/** Returns how long the client waits for a reply before it moves to another server. */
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
export function pingsAfterHandshake(sent: ClockReading): readonly AnsweredPing[] {
  return [{ sent, answeredAtMs: -Infinity }]
}

/**
 * Adds an answered ping to the list. Of the pings that the ZooKeeper leader must already know about, only the
 * newest is kept.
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

/** Whether the ping was answered long enough ago that the leader must know of it. */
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
