/** Links that are dead without a word, as behind a firewall that has forgotten them: what clients and their settings make of it. */
import { Redis as Redis6 } from 'ioredis'
import { Redis as Redis5 } from 'ioredis5'
import { createClient as createClient6 } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { expect, test } from 'vitest'
import { Holdfast, UnavailableError } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { startProxy, type Proxy } from '../../../support/proxy.js'
import { startRedis } from '../../../support/server.js'

const IOREDIS = [
  ['ioredis 5', Redis5 as unknown as typeof Redis6],
  ['ioredis 6', Redis6],
] as const
const NODE_REDIS = [
  ['node-redis 5', createClient5 as unknown as typeof createClient6],
  ['node-redis 6', createClient6],
] as const

/** A proxy before a server, and what is to be closed at the end. */
async function stage() {
  const server = await startRedis()
  const proxy = await startProxy({ port: server.port })
  const endings: (() => unknown)[] = []
  return {
    proxy,
    atEnd: (ending: () => unknown) => endings.unshift(ending),
    [Symbol.asyncDispose]: async () => {
      for (const ending of endings) await ending()
      proxy.close()
      await server.stop()
    },
  }
}

type Stage = Awaited<ReturnType<typeof stage>>

function ioredis(Redis: typeof Redis6, { proxy, atEnd }: Stage, settings: object): object {
  const client = new Redis({ host: '127.0.0.1', port: proxy.port, ...settings })
  client.on('error', () => undefined)
  atEnd(() => {
    client.disconnect()
  })
  return client
}

function holdfast({ atEnd }: Stage, client: object, settings: object = {}): Holdfast {
  const made = new Holdfast(client, { lockWatchdogTimeout: 600_000, unavailableAfter: 60_000, ...settings })
  atEnd(() => made.close({ drain: 0 }))
  return made
}

/** What is open stays mute; new connections pass. */
async function forget(proxy: Proxy): Promise<void> {
  proxy.blackHole()
  await proxy.pass()
}

test.each(IOREDIS)('%s gives such a link up by socketTimeout, and locks go on', async (_name, Redis) => {
  await using scene = await stage()
  const locks = holdfast(scene, ioredis(Redis, scene, { socketTimeout: 2_000 }))
  const held = await locks.lock('held').acquire()
  await forget(scene.proxy)
  expect((await locks.lock('new').acquire()).held).toBe(true)
  expect(await held.release()).toBe('released')
})

test('so does the client that connect() has made', async () => {
  await using scene = await stage()
  const locks = await Holdfast.connect(scene.proxy.url)
  scene.atEnd(() => locks.close({ drain: 0 }))
  const held = await locks.lock('held').acquire()
  await forget(scene.proxy)
  expect((await locks.lock('new').acquire({ waitTime: 25_000 })).held).toBe(true)
  expect(await held.release()).toBe('released')
})

test.each(NODE_REDIS)(
  '%s gives such a link up while it is idle by socketTimeout, pingInterval and a reconnectStrategy, and locks go on',
  async (_name, createClient) => {
    await using scene = await stage()
    const { proxy } = scene
    // By itself the library closes a client for good whose socket has timed out.
    const reconnectStrategy = (tries: number): number => Math.min(tries * 50, 2_000)
    const socket = { host: '127.0.0.1', port: proxy.port, socketTimeout: 2_000, reconnectStrategy }
    const client = createClient({ socket, pingInterval: 500 })
    client.on('error', () => undefined)
    await client.connect()
    scene.atEnd(() => {
      if (client.isOpen) client.destroy()
    })
    const locks = holdfast(scene, client)
    const held = await locks.lock('held').acquire()
    const before = proxy.accepted
    await forget(proxy)
    await eventually(() => proxy.accepted > before && client.isReady, 'it has another link')
    expect((await locks.lock('new').acquire()).held).toBe(true)
    expect(await held.release()).toBe('released')
  },
)

test.each(NODE_REDIS)('%s goes on when it is closed and connected again', async (_name, createClient) => {
  await using scene = await stage()
  const client = createClient({ socket: { host: '127.0.0.1', port: scene.proxy.port } })
  client.on('error', () => undefined)
  await client.connect()
  scene.atEnd(() => {
    if (client.isOpen) client.destroy()
  })
  const locks = holdfast(scene, client, { commandTimeout: 500, unavailableAfter: 2_500 })
  const held = await locks.lock('held').acquire()
  await forget(scene.proxy)
  const error: unknown = await locks
    .lock('new')
    .acquire()
    .catch((e: unknown) => e)
  expect(error).toBeInstanceOf(UnavailableError)
  expect(String(error)).toMatch(/connected, but silent for \d+ s/)
  client.destroy()
  await client.connect()
  expect((await locks.lock('new').acquire()).held).toBe(true)
  expect(await held.release()).toBe('released')
})

test.each(IOREDIS)(
  'with a key prefix, locks go over a connection of our own beside %s, which is opened anew',
  async (_name, Redis) => {
    await using scene = await stage()
    const locks = holdfast(scene, ioredis(Redis, scene, { keyPrefix: 'app:' }), { commandTimeout: 500 })
    const held = await locks.lock('held').acquire()
    await forget(scene.proxy)
    expect((await locks.lock('new').acquire()).held).toBe(true)
    expect(await held.release()).toBe('released')
  },
)
