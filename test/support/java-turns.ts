/** Describes Java threads that acquire a lock repeatedly. Timestamps are `process.hrtime` nanoseconds. */
export interface TurnsPlan {
  readonly threads: number
  readonly beginAt: bigint
  readonly endAt: bigint
  readonly holdMs: number
  /** How long a thread pauses after each release. */
  readonly restMs: number
}

/** One acquisition by one thread, with timestamps in `process.hrtime` nanoseconds. */
export type Turn = readonly [thread: number, asked: number, entered: number, left: number]

/** Parses a turn from the output of the Java program. */
export function parseTurn(text: string): Turn {
  const [thread = NaN, asked = NaN, entered = NaN, left = NaN] = text.split(':').map(Number)
  return [thread, asked, entered, left]
}
