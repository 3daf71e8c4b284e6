import type { Clock } from '../../util/clock.ts'
import { Line } from './line.ts'

/** Tracks one server's unanswered commands, to distinguish a slow server from one that has stopped responding. */
export class Backlog {
  /** Each line has its own window, so neither can starve the other. */
  readonly patient: Line
  readonly urgent: Line
  #lastSent = 0
  #lastAnswered = 0
  #answeredAtMs = -Infinity

  constructor(clock: Clock) {
    this.patient = new Line(clock, 'patient')
    this.urgent = new Line(clock, 'urgent')
  }

  /**
   * Returns whether a new command may be sent at once. First sends the commands for the same name that wait in the
   * other line, so that the new one cannot overtake them.
   */
  admit(line: Line, name: string): boolean {
    const otherLine = line === this.patient ? this.urgent : this.patient
    otherLine.flush(name)
    return line.hasRoomFor(name)
  }

  /** Returns the sequence number of a command that is being sent. */
  recordSend(): number {
    return ++this.#lastSent
  }

  recordReply(sequence: number, nowMs: number): void {
    this.#lastAnswered = sequence
    this.#answeredAtMs = nowMs
  }

  /**
   * Returns the time of the latest reply, if it was for a command sent before this one. Otherwise the server has
   * skipped this command or its reply was lost, and the result is `-Infinity`.
   */
  approachedAtMs(sequence: number): number {
    return this.#lastAnswered < sequence ? this.#answeredAtMs : -Infinity
  }

  /** Returns when the server last answered a command of this line, or one sent before its oldest unanswered command. */
  movedAtMs({ repliedAtMs, oldestUnanswered }: Line): number {
    return Math.max(repliedAtMs, this.approachedAtMs(oldestUnanswered?.sequence ?? 0))
  }
}
