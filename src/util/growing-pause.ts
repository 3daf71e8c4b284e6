/** The pause after so many earlier ones: each is twice as long as the one before, up to the longest. */
export function backoffMs(before: number, firstMs: number, longestMs: number): number {
  return Math.min(firstMs * 2 ** before, longestMs)
}
