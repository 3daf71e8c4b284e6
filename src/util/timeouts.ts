import { systemClock, type Clock, type Timer } from './clock.ts'

/** A timer that fires more than this many milliseconds late indicates that the event loop was stalled. */
const STALL_THRESHOLD_MS = 5
/**
 * The longest extension of a deadline after an event-loop stall: enough to send a delayed command and read
 * its reply.
 */
const MAX_STALL_GRACE_MS = 100
/** Node rounds a timer's start down, so it can fire this much early. Only a fake timer fires earlier. */
const MAX_EARLY_MS = 2

/**
 * How long to postpone a deadline that is checked late; 0 if the check is on time. While the event loop was
 * stalled, the reply could not be read, and the command may not even have been written.
 */
export function stallGraceMs(deadlineMs: number, nowMs: number): number {
  const latenessMs = nowMs - deadlineMs
  return latenessMs > STALL_THRESHOLD_MS ? Math.min(latenessMs, MAX_STALL_GRACE_MS) : 0
}

/** An attempt that outlasts its timeout by more than this was held up by this process, not by the server. */
const LONG_STALL_MS = 1_000

/**
 * How much of a failed attempt's duration was a stall of this process, and so is no outage. Half of the timeout still
 * counts, so that a process which keeps stalling gives up in the end.
 */
export function stalledMs(tookMs: number, timeoutMs: number): number {
  return tookMs > timeoutMs + LONG_STALL_MS ? tookMs - timeoutMs / 2 : 0
}

interface TimerOptions {
  readonly clock: Clock
  readonly keepAlive: boolean
  /** The timeout is split into this many timers in a row, so that one stall uses up only one of them. Defaults to 1. */
  readonly slices?: number
}

/**
 * The timer for each step of a renewal. A holder may block the event loop for seconds in every turn, and a step that
 * is given up, with its connection, takes more turns to repeat than the lease has left.
 */
export const RENEWAL_STEP: TimerOptions = { clock: systemClock, keepAlive: false, slices: 4 }

/** Sets the timeout of a wait for I/O. Unlike a plain timer, it is never early, and grants {@link stallGraceMs} once. */
export function setReplyTimer(
  onTimeout: () => void,
  timeoutMs: number,
  { clock, keepAlive, slices = 1 }: TimerOptions,
): Timer {
  const sliceMs = timeoutMs / slices
  let deadlineMs = clock.now() + sliceMs
  const onDeadline = (): void => {
    const earlyMs = deadlineMs - clock.now()
    // A timeout just before a call's `waitTime` ends would count as an outage.
    if (earlyMs > 0 && earlyMs <= MAX_EARLY_MS) {
      timer = clock.setTimer(onDeadline, 1, keepAlive)
      return
    }
    const graceMs = stallGraceMs(deadlineMs, clock.now())
    slices -= 1
    deadlineMs = clock.now() + sliceMs
    if (slices > 0) timer = clock.setTimer(onDeadline, sliceMs, keepAlive)
    else if (graceMs === 0) onTimeout()
    else timer = clock.setTimer(onTimeout, graceMs, keepAlive)
  }
  let timer = clock.setTimer(onDeadline, sliceMs, keepAlive)
  return {
    cancel: () => timer.cancel(),
    keepAlive(on) {
      keepAlive = on
      timer.keepAlive(on)
    },
  }
}

/**
 * Awaits `work`, but rejects after `timeoutMs`. Without a timeout, a client library would wait forever for a
 * server that accepts connections and never replies.
 */
export function withTimeout<T>(timeoutMs: number, work: Promise<T>, keepAlive: boolean): Promise<T> {
  return withTimer(timeoutMs, work, { clock: systemClock, keepAlive })
}

/** Like {@link withTimeout}, with all the options of its timer. */
export function withTimer<T>(timeoutMs: number, work: Promise<T>, options: TimerOptions): Promise<T> {
  return new Promise((resolve, reject) => {
    const onTimeout = (): void => {
      reject(new Error(`no answer within ${String(timeoutMs)} ms`))
    }
    const timer = setReplyTimer(onTimeout, timeoutMs, options)
    work
      .finally(() => {
        timer.cancel()
      })
      .then(resolve, reject)
  })
}

/** Resolves when `work` settles or after `timeoutMs`, whichever is first. Never rejects. */
export function waitAtMost(timeoutMs: number, work: Promise<unknown>, options: TimerOptions): Promise<void> {
  return new Promise((resolve) => {
    const timer = setReplyTimer(resolve, timeoutMs, options)
    const onSettled = (): void => {
      timer.cancel()
      resolve()
    }
    work.then(onSettled, onSettled)
  })
}

/**
 * Returns the exponential backoff delay: `initialMs` for attempt 0, doubling with each attempt up to `maxMs`.
 */
export function backoffMs(attempt: number, initialMs: number, maxMs: number): number {
  return Math.min(initialMs * 2 ** attempt, maxMs)
}
