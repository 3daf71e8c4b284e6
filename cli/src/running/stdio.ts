import type { IOType } from 'node:child_process'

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

/** Builds the `stdio` option for a forked process that inherits stdout, stderr and `fds`. */
export function stdioWithIpc(stdin: IOType, fds: readonly number[]): (IOType | 'ipc' | number)[] {
  const stdio: (IOType | 'ipc' | number)[] = [stdin, 'inherit', 'inherit', ...extraStdio(fds)]
  stdio[firstFreeFd(fds)] = 'ipc'
  return stdio
}
