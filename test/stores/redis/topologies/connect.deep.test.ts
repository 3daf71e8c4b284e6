/**
 * Connects to each kind of deployment by URL, and with the user's clients. Uses child processes, so that they can trust
 * the test CA.
 */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { makeCertificates, type Access } from '../../../support/access.ts'
import { startCluster } from '../../../support/cluster.ts'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { TS_LOADER } from '../../../support/ts-loader.ts'

const PROGRAM = fileURLToPath(new URL('connect.program.ts', import.meta.url))
const PASSWORD = 'open: sesame/@'
const USERINFO = `default:${encodeURIComponent(PASSWORD)}`
const TIMEOUT_MS = 120_000

/**
 * Runs a child process that connects to each URL, and returns its output lines. The child must exit by
 * itself.
 */
async function runConnect(
  library: string,
  urls: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<readonly string[]> {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--import', TS_LOADER, PROGRAM, library, ...urls],
    {
      env: { ...process.env, ...env },
    },
  )
  return stdout.trim().split('\n')
}

describe('connecting by URL with TLS and a password', () => {
  const started: AsyncDisposable[] = []
  let env: NodeJS.ProcessEnv
  let server: RedisServer
  let sentinel: SentinelGroup
  let cluster: Awaited<ReturnType<typeof startCluster>>
  beforeAll(async () => {
    const access: Access & { readonly tls: { readonly ca: string } } = {
      tls: await makeCertificates(),
      password: PASSWORD,
    }
    const run = <T extends AsyncDisposable>(one: T): T => (started.push(one), one)
    server = run(await startRedis({ access }))
    ;[sentinel, cluster] = await Promise.all([
      startSentinelGroup({ access, noFailover: true }).then(run),
      startCluster({ access, noFailover: true }).then(run),
    ])
    const ca = join(server.dir, 'authority.pem')
    writeFileSync(ca, access.tls.ca)
    env = { NODE_EXTRA_CA_CERTS: ca, SSL_CERT_FILE: ca }
  }, TIMEOUT_MS)
  afterAll(async () => {
    for (const one of started) await one[Symbol.asyncDispose]()
  })

  it.each(['ioredis', 'ioredis5', 'redis', 'redis5'])(
    '%s reaches a standalone server, a Sentinel-managed primary and a cluster',
    async (library) => {
      const sentinels = sentinel.sentinels.map(({ port }) => `localhost:${String(port)}`).join(',')
      const urls = [
        `rediss://${USERINFO}@localhost:${String(server.port)}/2`,
        `rediss+sentinel://${USERINFO}@${sentinels}/${PRIMARY_NAME}/1`,
        `rediss+cluster://${USERINFO}@localhost:${String(cluster.port)}`,
      ]
      expect(await runConnect(library, urls, env)).toEqual(['released', 'released', 'released'])
      expect(await server.send('INFO', 'commandstats')).toMatch(/cmdstat_select:calls=[1-9]/)
    },
    TIMEOUT_MS,
  )

  it(
    'valkey-glide reaches a standalone server and a cluster',
    async () => {
      const urls = [
        `rediss://${USERINFO}@localhost:${String(server.port)}/2`,
        `rediss+cluster://${USERINFO}@localhost:${String(cluster.port)}`,
      ]
      expect(await runConnect('@valkey/valkey-glide', urls, env)).toEqual(['released', 'released'])
    },
    TIMEOUT_MS,
  )

  it(
    'reports a wrong password and leaves no connection open',
    async () => {
      const url = `rediss://default:wrong@localhost:${String(server.port)}`
      expect((await runConnect('ioredis', [url], env)).join(' ')).toMatch(/Error: .*WRONGPASS/)
    },
    TIMEOUT_MS,
  )
})

describe('a URL that does not match the server', () => {
  it(
    "fails with the server's own error message",
    async () => {
      await using server = await startRedis()
      const host = `127.0.0.1:${String(server.port)}`
      const [database, cluster] = await runConnect('ioredis', [
        `redis://${host}/99`,
        `redis+cluster://${host}`,
      ])
      expect(database).toMatch(/Error: ERR DB index is out of range/)
      expect(cluster).toMatch(/Error: .*: ERR This instance has cluster support disabled/)
    },
    TIMEOUT_MS,
  )
})

it(
  'connect() queries the next Sentinel if the first one never replies',
  async () => {
    await using primary = await startRedis()
    const sentinel = [`sentinel monitor ${PRIMARY_NAME} 127.0.0.1 ${primary.port} 1`]
    await using frozen = await startRedis({ sentinel })
    await using healthy = await startRedis({ sentinel })
    frozen.pause()
    const url = `redis+sentinel://127.0.0.1:${frozen.port},127.0.0.1:${healthy.port}/${PRIMARY_NAME}`
    expect(await runConnect('ioredis', [url])).toEqual(['released'])
  },
  TIMEOUT_MS,
)

describe('the `sentinelPassword` URL parameter', () => {
  it.each(['ioredis', 'redis'])(
    'authenticates %s to the Sentinels',
    async (library) => {
      await using primary = await startRedis()
      const monitor = `sentinel monitor ${PRIMARY_NAME} 127.0.0.1 ${String(primary.port)} 1`
      await using sentinel = await startRedis({ sentinel: [monitor] })
      await sentinel.send('ACL', 'SETUSER', 'default', 'resetpass', '>of sentinels')
      const base = `redis+sentinel://127.0.0.1:${String(sentinel.port)}/${PRIMARY_NAME}`
      expect(await runConnect(library, [`${base}?sentinelPassword=of%20sentinels`])).toEqual(['released'])
    },
    TIMEOUT_MS,
  )
})
