/** Threads that take a lock again and again. Moments are nanoseconds of `process.hrtime`. */
export interface TurnsPlan {
  readonly threads: number
  readonly beginAt: bigint
  readonly endAt: bigint
  readonly holdMs: number
  /** How long a thread stays away after its release. */
  readonly restMs: number
}

/** One turn of one thread, in nanoseconds of `process.hrtime`. */
export type Turn = readonly [thread: number, asked: number, entered: number, left: number]

/** A turn as Java writes it. */
export function parseTurn(text: string): Turn {
  const [thread = NaN, asked = NaN, entered = NaN, left = NaN] = text.split(':').map(Number)
  return [thread, asked, entered, left]
}
