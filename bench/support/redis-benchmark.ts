/** Measures the server's upper limit with redis-benchmark, a C client that ignores the replies. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { findRedisServer } from '../../tools/servers/redis-server.mjs'
import { lockAcquire } from '../../src/stores/redis/scripts.js'
import type { RedisServer } from '../../test/support/server.js'

const REQUEST_COUNT = 50_000
const TTL_MS = '1000'

function findRedisBenchmark(): { readonly program: string; readonly libraries: string } | undefined {
  const folder = dirname(findRedisServer() ?? '')
  // If Redis was downloaded into the cache folder, redis-benchmark and its libraries are in the `root`
  // subfolder.
  const folders = [folder, join(folder, 'root', 'usr', 'bin')]
  const program = folders.map((candidate) => join(candidate, 'redis-benchmark')).find(existsSync)
  if (program === undefined) return undefined
  return { program, libraries: join(folder, 'root', 'usr', 'lib', 'x86_64-linux-gnu') }
}

/**
 * Returns the most acquire/release pairs per second that the server could handle, estimated as half the rate
 * at which it runs the acquire script. Returns undefined if redis-benchmark is not installed.
 */
export async function measureServerLimit(
  server: RedisServer,
  connections: number,
): Promise<number | undefined> {
  const benchmarkTool = findRedisBenchmark()
  if (benchmarkTool === undefined) return undefined
  const { sha, source } = lockAcquire.script
  await server.send('SCRIPT', 'LOAD', source)
  const scriptKeys = ['', 'tombstone:', 'reservation:', 'queue:'].map((kind) => `limit:${kind}__rand_int__`)
  const command = ['EVALSHA', sha, '4', ...scriptKeys, 'owner:1', '1', TTL_MS, '0', 'a']
  const requestCount = connections === 1 ? REQUEST_COUNT / 5 : REQUEST_COUNT
  const options = ['-p', server.port, '-c', connections, '-n', requestCount, '-r', 1e9, '--csv'].map(String)
  const env = { ...process.env, LD_LIBRARY_PATH: benchmarkTool.libraries }
  const { stdout } = await promisify(execFile)(benchmarkTool.program, [...options, ...command], { env })
  await server.send('FLUSHALL')
  const [, perSecond] = /","([\d.]+)"/.exec(stdout) ?? []
  return perSecond === undefined ? undefined : Number(perSecond) / 2
}
