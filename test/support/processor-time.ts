import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
}

/**
 * Returns a function that reads the processor time since this call. Garbage is collected first, because test files
 * share a worker, and a full collection of their heap can cost several times as much as the measured work.
 */
export function startProcessorTimer(): () => number {
  collectGarbage()
  const before = process.cpuUsage()
  return () => process.cpuUsage(before).user
}
