/** Builds the entries of a child's `stdio` option from index 3 on, so that each descriptor keeps its number. */
export function extraStdio(fds: readonly number[]): (number | 'ignore')[] {
  const length = Math.max(2, ...fds) - 2
  return Array.from({ length }, (_, index) => (fds.includes(index + 3) ? index + 3 : 'ignore'))
}

/** The lowest number above 2 that is not in `fds`. */
export function firstFreeFd(fds: readonly number[]): number {
  let fd = 3
  while (fds.includes(fd)) fd++
  return fd
}
