/** `Holdfast.connect` by address, with each library, to each kind of deployment. In processes of their own, which trust the test's authority. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { makeCertificates, type Access } from '../../../support/access.js'
import { startCluster } from '../../../support/cluster.js'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const PROGRAM = fileURLToPath(new URL('connect.program.ts', import.meta.url))
const PASSWORD = 'open: sesame/@'
const WHO = `default:${encodeURIComponent(PASSWORD)}`
const LONG = 120_000

/** What a process prints that connects to these, and ends by itself. */
async function connected(
  library: string,
  urls: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<readonly string[]> {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--import', 'tsx', PROGRAM, library, ...urls],
    {
      env: { ...process.env, ...env },
    },
  )
  return stdout.trim().split('\n')
}

describe('with TLS and a password', () => {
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
    sentinel = run(await startSentinelGroup({ access, noFailover: true }))
    cluster = run(await startCluster({ access, noFailover: true }))
    const ca = join(server.dir, 'authority.pem')
    writeFileSync(ca, access.tls.ca)
    env = { NODE_EXTRA_CA_CERTS: ca, SSL_CERT_FILE: ca }
  }, LONG)
  afterAll(async () => {
    for (const one of started) await one[Symbol.asyncDispose]()
  })

  it.each(['ioredis', 'ioredis5', 'redis', 'redis5'])(
    '%s reaches a server, its primary by Sentinels, and a cluster',
    async (library) => {
      const sentinels = sentinel.sentinels.map(({ port }) => `localhost:${String(port)}`).join(',')
      const urls = [
        `rediss://${WHO}@localhost:${String(server.port)}/2`,
        `rediss+sentinel://${WHO}@${sentinels}/${PRIMARY_NAME}/1`,
        `rediss+cluster://${WHO}@localhost:${String(cluster.port)}`,
      ]
      expect(await connected(library, urls, env)).toEqual(['released', 'released', 'released'])
      expect(await server.send('INFO', 'commandstats')).toMatch(/cmdstat_select:calls=[1-9]/)
    },
    LONG,
  )

  it(
    'valkey-glide reaches a server and a cluster, and says that it knows no Sentinels',
    async () => {
      const urls = [
        `rediss://${WHO}@localhost:${String(server.port)}/2`,
        `rediss+cluster://${WHO}@localhost:${String(cluster.port)}`,
        `rediss+sentinel://localhost/${PRIMARY_NAME}`,
      ]
      const [first, second, third] = await connected('@valkey/valkey-glide', urls, env)
      expect([first, second]).toEqual(['released', 'released'])
      expect(third).toMatch(/^TypeError: valkey-glide does not support Sentinel: install ioredis or redis/)
    },
    LONG,
  )

  it(
    'a wrong password is told, and leaves nothing open',
    async () => {
      const url = `rediss://default:wrong@localhost:${String(server.port)}`
      for (const library of ['ioredis', 'redis', '@valkey/valkey-glide'])
        expect((await connected(library, [url], env)).join(' ')).toMatch(/Error: .*WRONGPASS/)
    },
    LONG,
  )
})

describe('an address that the server does not fit', () => {
  it.each(['ioredis', 'ioredis5', 'redis'])(
    '%s is refused, in the words of the server',
    async (library) => {
      await using server = await startRedis()
      const host = `127.0.0.1:${String(server.port)}`
      const [database, cluster] = await connected(library, [`redis://${host}/99`, `redis+cluster://${host}`])
      expect(database).toMatch(/Error: ERR DB index is out of range/)
      expect(cluster).toMatch(/Error: .*: ERR This instance has cluster support disabled/)
    },
    LONG,
  )
})

describe('Sentinels with a password of their own', () => {
  it.each(['ioredis', 'redis'])(
    '%s gives it to them',
    async (library) => {
      await using primary = await startRedis()
      const monitor = `sentinel monitor ${PRIMARY_NAME} 127.0.0.1 ${String(primary.port)} 1`
      await using sentinel = await startRedis({ sentinel: [monitor] })
      await sentinel.send('ACL', 'SETUSER', 'default', 'resetpass', '>of sentinels')
      const base = `redis+sentinel://127.0.0.1:${String(sentinel.port)}/${PRIMARY_NAME}`
      expect(await connected(library, [`${base}?sentinelPassword=of%20sentinels`])).toEqual(['released'])
    },
    LONG,
  )
})
