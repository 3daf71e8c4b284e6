/** A real twemproxy in front of two servers. It ignores hash tags, as it does by default. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ensureTwemproxy } from '../../tools/servers/twemproxy.mjs'
import { eventually } from './eventually.ts'
import { RespConnection } from './resp-connection.ts'
import { freePort } from './ports.ts'
import { startRedis, type RedisServer } from './server.ts'

export interface Twemproxy extends AsyncDisposable {
  readonly port: number
  readonly shards: readonly RedisServer[]
}

export async function startTwemproxy(password?: string): Promise<Twemproxy> {
  const program = await ensureTwemproxy()
  const shards = [
    await startRedis({ access: { password } }),
    await startRedis({ access: { password } }),
  ] as const
  const [port, statsPort] = [await freePort(), await freePort()]
  const config = join(shards[0].dir, 'nutcracker.yml')
  const login = password === undefined ? [] : [`redis_auth: ${password}`]
  const pool = [
    `listen: 127.0.0.1:${port}`,
    ...login,
    'redis: true',
    'hash: md5',
    'distribution: modula',
    'servers:',
  ]
  const servers = shards.map((shard, index) => ` - 127.0.0.1:${shard.port}:1 shard${index}`)
  writeFileSync(config, `locks:\n${[...pool, ...servers].map((line) => `  ${line}\n`).join('')}`)
  const files = ['-c', config, '-o', join(shards[0].dir, 'nutcracker.log')]
  const child = spawn(program, [...files, '-a', '127.0.0.1', '-s', String(statsPort)], { stdio: 'ignore' })
  const exited = once(child, 'exit')
  const kill = (): void => {
    child.kill('SIGKILL')
  }
  process.once('exit', kill)
  await eventually(() => accepts(port), 'twemproxy listens')
  return {
    port,
    shards,
    [Symbol.asyncDispose]: async () => {
      process.off('exit', kill)
      kill()
      await Promise.all([exited, ...shards.map((shard) => shard.stop())])
    },
  }
}

async function accepts(port: number): Promise<boolean> {
  const connection = await RespConnection.open(port).catch(() => undefined)
  connection?.close()
  return connection !== undefined
}
