/** Reads counters from a Redis server's INFO. */
import type { RedisServer } from '../../test/support/server.ts'

/** Returns the server's total CPU time in microseconds. */
export async function cpuTimeMicros(server: RedisServer): Promise<number> {
  const info = String(await server.send('INFO', 'cpu'))
  const readSeconds = (field: string): number =>
    Number(new RegExp(`^${field}:([\\d.]+)`, 'm').exec(info)?.[1])
  return (readSeconds('used_cpu_user') + readSeconds('used_cpu_sys')) * 1e6
}

/** Returns the number of commands that the server has executed, including those inside scripts. */
export async function commandsExecuted(server: RedisServer): Promise<number> {
  return Number(/^total_commands_processed:(\d+)/m.exec(String(await server.send('INFO', 'stats')))?.[1])
}
