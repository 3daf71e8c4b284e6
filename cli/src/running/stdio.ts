/**
 * Builds the entries of `spawn`'s `stdio` option that follow stdin, stdout and stderr. Each file descriptor
 * in `fds` gets the same number in the child process.
 */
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
