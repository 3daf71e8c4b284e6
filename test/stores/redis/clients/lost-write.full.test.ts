/**
 * node-redis 5 writes a command to its closed socket if the connection drops in the turn in which it got the command.
 * That command then takes a reply from the next connection, and every later one gets the reply of its successor.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createHoldfast, type Holdfast } from 'holdfast'
import { createClientPool, createSentinel } from 'redis5'
import { expect, onTestFinished, test } from 'vitest'
import { CLIENTS } from '../../../contract/clients.ts'
import type { Endpoint } from '../../../contract/topologies.ts'
import { startCluster } from '../../../support/cluster.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

interface Deployment {
  readonly servers: AsyncDisposable
  readonly primary: RedisServer
  readonly endpoint: Endpoint
}

async function oneServer(): Promise<Deployment> {
  const server = await startRedis()
  return { servers: server, primary: server, endpoint: { kind: 'server', port: server.port } }
}

async function cluster(): Promise<Deployment> {
  const servers = await startCluster({ primaries: 1, replicas: 0 })
  return { servers, primary: await servers.primaryOf(0), endpoint: { kind: 'cluster', port: servers.port } }
}

async function sentinels(): Promise<Deployment> {
  const servers = await startSentinelGroup({ noFailover: true })
  const ports = servers.sentinels.map(({ port }) => port)
  const endpoint = { kind: 'sentinel', ports, name: PRIMARY_NAME } as const
  return { servers, primary: await servers.primary(), endpoint }
}

/** The pool has one connection, so that the application's commands use one that Holdfast knows. */
async function openPool(_: Endpoint, { url }: RedisServer): Promise<{ raw: object; destroy(): void }> {
  const raw = createClientPool({ url }, { maximum: 1 })
  await raw.on('error', () => undefined).connect()
  return { raw, destroy: () => raw.destroy() }
}

/** Without a handshake, the client becomes ready again. Otherwise the Sentinel client would replace the connection. */
async function openSentinel(endpoint: Endpoint): Promise<{ raw: object; destroy(): void }> {
  assert(endpoint.kind === 'sentinel')
  const raw = createSentinel({
    name: endpoint.name,
    sentinelRootNodes: endpoint.ports.map((port) => ({ host: '127.0.0.1', port })),
    nodeClientOptions: { disableClientInfo: true },
  })
  await raw.on('error', () => undefined).connect()
  return { raw, destroy: () => void raw.destroy() }
}

const openClient = (endpoint: Endpoint) => CLIENTS['node-redis 5'].open(endpoint)

const SETUPS = [
  { title: 'a single client', connect: openClient, start: oneServer },
  { title: 'a pool', connect: openPool, start: oneServer },
  { title: 'a cluster client', connect: openClient, start: cluster },
  { title: 'a Sentinel client', connect: openSentinel, start: sentinels },
] as const
const TIMEOUT = { timeout: 60_000 }
const ignore = (): void => undefined
const afterMicrotasks = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve))

/** Opens a client of a store in which somebody else holds the lock `{a}taken`. */
async function open({ connect, start }: (typeof SETUPS)[number]) {
  const { servers, primary, endpoint } = await start()
  onTestFinished(async () => servers[Symbol.asyncDispose]())
  await primary.send('HSET', '{a}taken', `${randomUUID()}:1`, 1)
  await primary.send('PEXPIRE', '{a}taken', 600_000)
  const sockets: Socket[] = []
  const onSocket = (event: unknown): void => void sockets.push((event as { socket: Socket }).socket)
  subscribe('net.client.socket', onSocket)
  onTestFinished(() => void unsubscribe('net.client.socket', onSocket))
  const client = await connect(endpoint, primary)
  onTestFinished(() => client.destroy())
  const application = client.raw as unknown as { get(key: string): Promise<unknown> }
  return {
    primary,
    application,
    join: (commandTimeout: number): Holdfast => {
      const holdfast = createHoldfast(client.raw, { replication: { acks: 0 }, commandTimeout })
      onTestFinished(() => holdfast.close({ drain: 0 }))
      return holdfast
    },
    /** Resets the connections to the primary after the application's next command is queued, and before it is written. */
    resetBeforeWrite: async (): Promise<{ reply: Promise<unknown> }> => {
      // After a reply, the event loop runs the client's write before it polls the next socket.
      await application.get('{a}value')
      const reply = application.get('{a}value')
      reply.catch(ignore)
      await afterMicrotasks()
      for (const socket of sockets)
        if (!socket.destroyed && socket.remotePort === primary.port) socket.destroy(new Error('reset'))
      await nextTurn()
      return { reply }
    },
  }
}

test.for(SETUPS)(
  '$title gives each command its own reply after a reset before a write',
  TIMEOUT,
  async (setup) => {
    const { primary, join, resetBeforeWrite } = await open(setup)
    await primary.send('SET', '{a}value', 'mine')
    const holdfast = join(20_000)
    await holdfast.lock('{a}first').using(() => undefined)

    const { reply } = await resetBeforeWrite()

    expect(await reply).toBe('mine')
    const [taken, free] = await Promise.all(
      ['{a}taken', '{a}free'].map((name) => holdfast.lock(name).tryAcquire()),
    )
    expect([taken?.held, free?.held]).toEqual([undefined, true])
  },
)

// A pool or Sentinel client queues no second command that could complete the handshake.
test.for(SETUPS.filter(({ title }) => /single|cluster/.test(title)))(
  '$title that mixed up its replies before Holdfast got it is not believed',
  TIMEOUT,
  async (setup) => {
    const { application, join, resetBeforeWrite } = await open(setup)
    const { reply } = await resetBeforeWrite()
    // The reply to this command completes the handshake.
    application.get('{a}value').catch(ignore)
    await reply.catch(ignore)
    const holdfast = join(1_000)
    const traffic = setInterval(() => void application.get('{a}value').catch(ignore), 20)
    onTestFinished(() => clearInterval(traffic))

    // The first query gets the reply to the second.
    const [taken] = await Promise.allSettled(
      ['{a}taken', '{a}free'].map((name) => holdfast.lock(name).isLocked()),
    )
    expect(taken).toMatchObject({ reason: { code: 'HOLDFAST_UNAVAILABLE' } })
  },
)
