/** A client that has called `select()` must never be granted a lock in another database than its own. */
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { eventually } from '../../../support/eventually.ts'
import { GLIDE_TIMEOUTS, GlideClient } from '../../../support/glide.ts'
import { startProxy, type Proxy } from '../../../support/proxy.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const HOST = '127.0.0.1'
const WAIT = { waitTime: 60_000 }
const BLIND = { username: 'blind', password: 'secret' }

let primary: RedisServer
let replica: RedisServer
beforeAll(async () => {
  primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
  replica = await startRedis({ args: ['--replicaof', HOST, String(primary.port)] })
  await primary.send('ACL', 'SETUSER', 'blind', 'on', '>secret', '~*', '&*', '+@all', '-client|info')
  const isOnline = async () => String(await primary.send('INFO', 'replication')).includes('state=online')
  await eventually(isOnline, 'the replica is online')
})
afterEach(() => primary.send('FLUSHALL'))
afterAll(() => Promise.all([primary.stop(), replica.stop()]))

/** Resolves to the databases that have the key. */
async function databasesWith(key: string): Promise<number[]> {
  const reply = await primary.send(
    'EVAL',
    "local found = {} for db = 0, 15 do redis.call('SELECT', db) if redis.call('EXISTS', ARGV[1]) == 1 then found[#found + 1] = db end end return found",
    '0',
    key,
  )
  return reply as number[]
}

async function nodeRedis(database: number, login?: typeof BLIND) {
  const client = await createClient({ url: `${primary.url}/${database}`, ...login }).connect()
  onTestFinished(() => client.destroy())
  return client
}

const glide = (readFrom: 'primary' | 'preferReplica') => async (databaseId: number, login?: typeof BLIND) => {
  const addresses = [primary, replica].map(({ port }) => ({ host: HOST, port }))
  const options = { addresses, databaseId, readFrom, ...(login && { credentials: login }) }
  const client = await GlideClient.createClient({ ...GLIDE_TIMEOUTS, ...options })
  onTestFinished(() => client.close())
  return client
}

describe.each([
  ['node-redis', nodeRedis, 'database'],
  ['valkey-glide', glide('primary'), 'databaseId'],
  ['valkey-glide that reads from replicas', glide('preferReplica'), 'databaseId'],
] as const)('a client of %s, on a server with a replica', (_name, open, option) => {
  test('is refused after select(), with the option to set, until it returns to its database', async () => {
    const client = await open(1)
    await client.select(3)
    await using holdfast = createHoldfast(client)
    // A call that is retried would outlast the test.
    const refused = holdfast.lock('order').acquire({ waitTime: 600_000 })
    await expect(refused).rejects.toThrow(new RegExp(`use database 1\\..*\`${option}: 3\``))
    await expect(holdfast.lock('order').acquire(WAIT)).rejects.toMatchObject({ outcome: 'not-applied' })
    expect(await databasesWith('order')).toEqual([])
    await client.select(1)
    expect(await holdfast.lock('order').using(WAIT, () => databasesWith('order'))).toEqual([1])
  })

  test('works in the database of its options if the ACL hides it', async () => {
    await using holdfast = createHoldfast(await open(3, BLIND))
    expect(await holdfast.lock('order').using(WAIT, () => databasesWith('order'))).toEqual([3])
  })
})

test.each(['', 'app:'])(
  "ioredis with the keyPrefix '%s' locks in its selected database",
  async (keyPrefix) => {
    const client = new Redis(primary.port, HOST, { keyPrefix })
    onTestFinished(() => client.disconnect())
    await client.select(3)
    await using holdfast = createHoldfast(client)
    const key = `${keyPrefix}order`
    expect(await holdfast.lock('order').using(WAIT, () => databasesWith(key))).toEqual([3])
    expect(await databasesWith(key)).toEqual([])
  },
)

/** Starts a proxy that calls `onClientInfo` instead of passing that command on, and resolves to its port. */
async function startProxyWithout(onClientInfo: (socket: Socket) => void): Promise<number> {
  const proxy = createServer((socket) => {
    const upstream = connect(primary.port, HOST).on('error', () => socket.destroy())
    upstream.pipe(socket).on('error', () => undefined)
    socket.on('close', () => upstream.destroy())
    socket.on('data', (chunk) => {
      if (chunk.includes('CLIENT\r\n$4\r\nINFO')) onClientInfo(socket)
      else upstream.write(chunk)
    })
  })
  await once(proxy.listen(0, HOST), 'listening')
  onTestFinished(() => void proxy.close())
  return (proxy.address() as AddressInfo).port
}

test.each<[string, (socket: Socket) => void]>([
  [
    'rejects CLIENT INFO without an error code',
    (socket) => socket.write("-unsupported command 'CLIENT'\r\n"),
  ],
  ['hangs up at CLIENT INFO', (socket) => socket.destroy()],
])('a proxy that %s does not stop grants', async (_, onClientInfo) => {
  const socket = { host: HOST, port: await startProxyWithout(onClientInfo) }
  const client = await createClient({ socket, database: 3, disableClientInfo: true }).connect()
  onTestFinished(() => client.destroy())
  await using holdfast = createHoldfast(client)
  expect(await holdfast.lock('order').using(WAIT, () => databasesWith('order'))).toEqual([3])
})

test('a connection that is lost once during the comparison does not end it', async () => {
  const proxy = await startProxy({ port: primary.port })
  onTestFinished(() => proxy.close())
  proxy.dropRequest(({ name }) => name === 'CLIENT')
  const client = await createClient({
    url: proxy.url,
    disableClientInfo: true,
    maintNotifications: 'disabled',
  }).connect()
  onTestFinished(() => client.destroy())
  await client.select(3)
  await using holdfast = createHoldfast(client)
  await expect(holdfast.lock('order').acquire(WAIT)).rejects.toThrow('`database: 3`')
  expect(proxy.count(({ name }) => name === 'CLIENT')).toBeGreaterThan(2)
})

/** Connects through `proxy` with the options of database 0, and selects database 3. */
async function selectingClient(proxy: Proxy) {
  const client = createClient({ url: proxy.url }).on('error', () => undefined)
  await client.connect()
  onTestFinished(() => client.destroy())
  await client.select(3)
  return client
}

test("the comparison is repeated if the client's own connection is lost too", async () => {
  using proxy = await startProxy({ port: primary.port })
  proxy.dropRequest(/^CLIENT INFO/, 2)
  await using holdfast = createHoldfast(await selectingClient(proxy))
  await expect(holdfast.lock('order').acquire(WAIT)).rejects.toThrow('`database: 3`')
})

test('the comparison is repeated if a slow script keeps the server busy', async () => {
  await primary.send('CONFIG', 'SET', 'lua-time-limit', '1')
  onTestFinished(async () => {
    await primary.send('CONFIG', 'SET', 'lua-time-limit', '5000')
  })
  using proxy = await startProxy({ port: primary.port })
  const [request, reply] = [proxy.holdRequests(/^CLIENT INFO/), proxy.holdReplies(/^CLIENT INFO/)]
  const [other, admin] = [await nodeRedis(0), await nodeRedis(0)]
  await using holdfast = createHoldfast(await selectingClient(proxy))
  const outcome = holdfast.lock('order').acquire(WAIT).catch(String)
  await request.caught()
  const slowScript = other.eval('while true do end').catch(String)
  try {
    await eventually(async () => (await admin.ping().catch(String)).includes('BUSY'), 'the server is busy')
    request.release()
    expect(String((await reply.caught())?.bytes)).toMatch(/^-BUSY/)
  } finally {
    await admin.scriptKill()
    await slowScript
  }
  reply.release()
  expect(await outcome).toEqual(expect.stringContaining('`database: 3`'))
})
