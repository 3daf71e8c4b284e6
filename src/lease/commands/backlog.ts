import type { Clock } from '../../util/clock.js'
import { Line } from './line.js'

/** The commands that one server has yet to answer. It tells a server that is behind from one that has stopped. */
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

  /** Returns whether a new command may be sent at once. It may pass those in the other line, except for its own name. */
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

  /** When the server last came closer to a sent command. `-Infinity` if it has passed it, as after a lost reply. */
  approachedAtMs(sequence: number): number {
    return this.#lastAnswered < sequence ? this.#answeredAtMs : -Infinity
  }

  /** When the server last came closer to the commands that wait in a line. */
  movedAtMs({ repliedAtMs, oldestUnanswered }: Line): number {
    return Math.max(repliedAtMs, this.approachedAtMs(oldestUnanswered?.sequence ?? 0))
  }
}
