import type { Proof } from './session.js'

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
const PING_EVERY = 1 / 15
const SILENT = 1 / 6
const HEARTBEAT = 1 / 4
const PROVEN = 2 / 3

/** The pause between two pings. */
export function pingEveryMs(timeoutMs: number): number {
  return timeoutMs * PING_EVERY
}

/** How long a server may leave something without an answer. */
export function silenceMs(timeoutMs: number): number {
  return timeoutMs * SILENT
}

/** A moment on two clocks: the monotonic one stands still while the machine sleeps, and the other may be set. */
export interface Moment {
  readonly atMs: number
  readonly wallMs: number
}

/** A ping that was answered. */
export interface Heard {
  readonly sent: Moment
  readonly answeredAtMs: number
}

/** What is known after a greeting: of that the leader itself has heard before it was answered. */
export function greeted(sent: Moment): readonly Heard[] {
  return [{ sent, answeredAtMs: -Infinity }]
}

/** Adds a ping, and forgets those that will not count any more. */
export function heard(before: readonly Heard[], ping: Heard, timeoutMs: number): readonly Heard[] {
  const known = before.filter((one) => isKnown(one, ping.answeredAtMs, timeoutMs))
  return [...before.slice(Math.max(0, known.length - 1)), ping]
}

/** What a write proves that is sent now, if it is answered. */
export function proofOf(pings: readonly Heard[], now: Moment, timeoutMs: number): Proof {
  const last = pings.filter((ping) => isKnown(ping, now.atMs, timeoutMs)).at(-1)
  const leftMs = last === undefined ? 0 : timeoutMs - passed(last.sent, now)
  return { sentAtMs: now.atMs, lastsMs: Math.max(0, Math.min(timeoutMs * PROVEN, leftMs)) }
}

/** Whether the leader surely knows of it. */
function isKnown({ answeredAtMs }: Heard, nowMs: number, timeoutMs: number): boolean {
  return answeredAtMs <= nowMs - timeoutMs * HEARTBEAT
}

/** The longest time that may have passed. */
function passed(since: Moment, now: Moment): number {
  return Math.max(now.atMs - since.atMs, now.wallMs - since.wallMs)
}
