import { isReusable, type Clock, type Timer } from '../../util/clock.js'
import { LinkedList, type ListNode } from './linked-list.js'

/** A command that waits for its reply. */
export interface PendingCommand extends ListNode<PendingCommand> {
  readonly deadlineMs: number
  /** Whether waiting for the reply keeps the process alive. */
  readonly keepAlive: boolean
  /** Called once, when the deadline has passed. */
  onDeadline(): void
}

/** A timer that fires more than this many milliseconds late indicates that the event loop was stalled. */
const LATE_MS = 5
/**
 * The longest extension of a deadline after an event-loop stall: enough to send a delayed command and read
 * its reply.
 */
const GRACE_MS = 100

/**
 * How long to postpone a deadline that is checked late; 0 if the check is on time. While the event loop was
 * stalled, the reply could not be read, and the command may not even have been written.
 */
export function stallGraceMs(deadlineMs: number, nowMs: number): number {
  const lateMs = nowMs - deadlineMs
  return lateMs > LATE_MS ? Math.min(lateMs, GRACE_MS) : 0
}

/**
 * Tracks deadlines that expire in insertion order, as those of commands with the same timeout do. They share
 * one list and one timer, so a command needs neither its own timer nor a heap entry.
 */
export class Deadlines {
  readonly #clock: Clock
  readonly #pending = new LinkedList<PendingCommand>()
  #keepAliveCount = 0
  #timer: Timer | undefined
  #timerAtMs = Infinity
  #closed = false
  /** Deadlines up to this time have already been extended once after a stall, and are not extended again. */
  #graceGivenUntilMs = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether a deadline can be appended without breaking the order. */
  canAppend(deadlineMs: number): boolean {
    const { last } = this.#pending
    return last === undefined || last.deadlineMs <= deadlineMs
  }

  /** Appends a command. */
  add(command: PendingCommand): void {
    if (this.#timer !== undefined && !isReusable(this.#timer)) this.#cancelTimerIfEmpty()
    this.#pending.add(command)
    if (command.keepAlive) this.#countKeepAlive(1)
    if (this.#timer === undefined || command.deadlineMs < this.#timerAtMs) this.#arm(command)
  }

  /** Removes a command. */
  remove(command: PendingCommand): void {
    this.#pending.remove(command)
    if (command.keepAlive) this.#countKeepAlive(-1)
    if (this.#closed) this.#cancelTimerIfEmpty()
  }

  /**
   * From now on, cancels the timer whenever the list is empty, so that open-handle detectors do not report
   * it.
   */
  close(): void {
    this.#closed = true
    this.#cancelTimerIfEmpty()
  }

  #cancelTimerIfEmpty(): void {
    if (this.#pending.first !== undefined) return
    this.#timer?.cancel()
    this.#timer = undefined
  }

  // The timer is left running when its command completes. It fires once per timeout period, and is not
  // re-armed if the list is empty.
  #arm(first: PendingCommand, delayMs: number = Math.max(0, first.deadlineMs - this.#clock.now())): void {
    this.#timer?.cancel()
    this.#timerAtMs = first.deadlineMs
    this.#timer = this.#clock.setTimer(
      () => {
        this.#timer = undefined
        this.#expire()
      },
      delayMs,
      this.#keepAliveCount > 0,
    )
  }

  #expire(): void {
    const nowMs = this.#clock.now()
    const pending = this.#pending
    for (let { first } = pending; first !== undefined && first.deadlineMs <= nowMs; first = pending.first) {
      const graceMs = first.deadlineMs <= this.#graceGivenUntilMs ? 0 : stallGraceMs(first.deadlineMs, nowMs)
      if (graceMs > 0) {
        this.#graceGivenUntilMs = nowMs
        this.#arm(first, graceMs)
        return
      }
      first.onDeadline()
      // A command that does not remove itself would make this loop endless.
      if (pending.first === first) this.remove(first)
    }
    if (pending.first !== undefined && this.#timer === undefined) this.#arm(pending.first)
  }

  #countKeepAlive(change: 1 | -1): void {
    const previousCount = this.#keepAliveCount
    this.#keepAliveCount += change
    if (previousCount === 0 || this.#keepAliveCount === 0) this.#timer?.keepAlive(this.#keepAliveCount > 0)
  }
}
