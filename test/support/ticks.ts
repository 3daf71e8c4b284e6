/** Returns the tick that is `offsetMs` after a fixed time in the past. `once()` refuses a small number as a wrong unit. */
export function pastTick(offsetMs: number): number {
  return Date.UTC(2020, 0) + offsetMs
}
