// Measures processor time, which limits a test run on few cores and depends less on other load than elapsed time does.
import { readFileSync } from 'node:fs'

/** The unit of the times in /proc, which is the same on every architecture that Node supports. */
const TICKS_PER_SECOND = 100

/**
 * Returns the processor time of the child processes that have exited, with their own children. Only Linux reports it.
 * @returns {number}
 */
export function childSeconds() {
  if (process.platform !== 'linux') return 0
  // The fields follow the command's name, which may contain spaces. See proc_pid_stat(5) for cutime and cstime.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
  return (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND
}

/**
 * Returns the processor time of this process and of the child processes that have exited.
 * @returns {number}
 */
export function processorSeconds() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6 + childSeconds()
}
