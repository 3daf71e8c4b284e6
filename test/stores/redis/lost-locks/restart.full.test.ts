/** A server that restarts without its data has lost every lock, and their holders must hear of it first. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { createHoldfast, type Holdfast, type HoldfastOptions, type WakeupEvent } from 'holdfast'
import { expect, onTestFinished, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { CLIENTS, type ClientKind } from '../../../contract/clients.js'
import type { Endpoint } from '../../../contract/topologies.js'
import { startCluster } from '../../../support/cluster.js'
import { eventually } from '../../../support/eventually.js'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { OBJECTS } from './objects.js'

const TIMEOUT_MS = 90_000
/** No regular renewal falls within a test, so only a check after the reconnection can tell the holder. */
const RARE_RENEWALS = { lockWatchdogTimeout: 600_000 } as const
const ALL = Object.values(CLIENTS)
const WITHOUT_POOLS = ALL.filter(({ name }) => !name.endsWith('pool'))

async function join(kind: ClientKind, endpoint: Endpoint, options: HoldfastOptions = {}): Promise<Holdfast> {
  const client = await kind.open(endpoint)
  const holdfast = createHoldfast(client.raw, options)
  onTestFinished(async () => {
    await holdfast.close({ drain: 0 })
    client.destroy()
  })
  return holdfast
}

/** Registers the servers first, so that they stop after the clients. */
function stoppedLast<T extends AsyncDisposable>(servers: T): T {
  onTestFinished(async () => servers[Symbol.asyncDispose]())
  return servers
}

/**
 * Makes the server close its port before its connections. A killed one can still accept a client's next connection
 * and then reset it, from which node-redis 5.9 never recovers: see docs/stores/client-limits.md.
 */
async function shutDown(server: RedisServer): Promise<void> {
  await server.send('SHUTDOWN', 'NOSAVE', 'NOW').catch(() => undefined)
  await eventually(() => !server.running, 'the server has exited')
}

/** Returns the clients whose waiter got the lock while the previous holder still believed that it held it. */
async function overlapsAfter(
  restart: () => Promise<void>,
  kinds: readonly ClientKind[],
  endpoint: Endpoint,
): Promise<string[]> {
  const results: Promise<string[]>[] = []
  const subscribed = new Set<string>()
  const onWakeup = (event: unknown): void => {
    const { lock, cause } = event as WakeupEvent
    if (cause === 'resync') subscribed.add(lock)
  }
  subscribe('holdfast:wakeup', onWakeup)
  onTestFinished(() => void unsubscribe('holdfast:wakeup', onWakeup))
  for (const kind of kinds) {
    const name = `{a}${kind.name}`
    const lease = await (await join(kind, endpoint, RARE_RENEWALS)).lock(name).acquire()
    const lock = (await join(kind, endpoint)).lock(name)
    expect(await lock.tryAcquire()).toBeNull()
    results.push(lock.using({ waitTime: 60_000 }, () => (lease.held ? [kind.name] : [])))
  }
  await eventually(() => subscribed.size === kinds.length, 'all waiters have subscribed')
  await restart()
  return (await Promise.all(results)).flat()
}

test(
  'with every client, a holder hears of a restart before the next caller gets its lock',
  async () => {
    const server = stoppedLast(await startRedis())
    expect(
      await overlapsAfter(() => shutDown(server).then(() => server.restart()), ALL, {
        kind: 'server',
        port: server.port,
      }),
    ).toEqual([])
  },
  TIMEOUT_MS,
)

test(
  "with every client, a holder hears of the restart of a cluster's node first",
  async () => {
    const cluster = stoppedLast(await startCluster({ primaries: 2, replicas: 0 }))
    const node = await cluster.primaryOf(slotOf('a'))
    const endpoint = { kind: 'cluster', port: cluster.port } as const
    // Unlike `restart()`, this keeps the node's place in the cluster.
    const restart = (): Promise<void> => shutDown(node).then(() => node.start())
    expect(await overlapsAfter(restart, WITHOUT_POOLS, endpoint)).toEqual([])
  },
  TIMEOUT_MS,
)

test(
  'with Sentinels, a holder hears of a restart first, even if it is too quick for a failover',
  async () => {
    const group = stoppedLast(await startSentinelGroup())
    const primary = await group.primary()
    for (const sentinel of group.sentinels)
      await sentinel.send('SENTINEL', 'SET', PRIMARY_NAME, 'down-after-milliseconds', 60_000)
    const ports = group.sentinels.map(({ port }) => port)
    const kinds = WITHOUT_POOLS.filter(({ name }) => name !== 'valkey-glide 2')
    const endpoint = { kind: 'sentinel', ports, name: PRIMARY_NAME } as const
    expect(
      await overlapsAfter(() => shutDown(primary).then(() => primary.restart()), kinds, endpoint),
    ).toEqual([])
  },
  TIMEOUT_MS,
)

/** Returns an instance that knew the server before it restarted, and has reconnected. */
async function afterRestart(server: RedisServer, options: HoldfastOptions): Promise<Holdfast> {
  const holdfast = await join(CLIENTS['ioredis 6'], { kind: 'server', port: server.port }, options)
  await holdfast.lock('before').using(() => undefined)
  await server.restart()
  await eventually(
    () =>
      holdfast
        .lock('before')
        .isLocked()
        .then(
          () => true,
          () => false,
        ),
    'the client is back',
  )
  return holdfast
}

test.each([{}, { replication: { acks: 0 } }])(
  'with %j, every object with a lease waits after a restart, and is then granted',
  async (options) => {
    const server = stoppedLast(await startRedis())
    const holdfast = await afterRestart(server, { ...options, commandTimeout: 30_000 })
    const startedAtMs = performance.now()
    const waits = Object.entries(OBJECTS).map(async ([kind, take]) => {
      expect(await take(holdfast, kind)).not.toBeNull()
      return performance.now() - startedAtMs < 1_500 ? [kind] : []
    })
    expect((await Promise.all(waits)).flat()).toEqual([])
  },
  TIMEOUT_MS,
)

test('a call that cannot wait out the pause names the restart, and leaves no lock behind', async () => {
  const server = stoppedLast(await startRedis())
  const holdfast = await afterRestart(server, {})
  await expect(holdfast.lock('a').acquire({ waitTime: 700 })).rejects.toThrow(/has just restarted/)
  await eventually(async () => (await server.send('EXISTS', 'a')) === 0, 'the grant is undone')
})

test('a grant that a second restart erases during the pause is taken again', async () => {
  const server = stoppedLast(await startRedis())
  const holdfast = await afterRestart(server, { commandTimeout: 30_000 })
  const lease = holdfast.lock('a').tryAcquire()
  await eventually(async () => (await server.send('EXISTS', 'a')) === 1, 'the server has granted')
  await server.restart()
  const { owner } = (await lease) ?? {}
  expect(await server.send('HKEYS', 'a')).toEqual([owner])
})

test('a server that came back as a replica, and was then promoted, grants without a pause', async () => {
  const primary = stoppedLast(await startRedis())
  const server = stoppedLast(await startRedis())
  const holdfast = await afterRestart(server, { replication: { acks: 0 } })
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 0)
  await server.send('REPLICAOF', '127.0.0.1', primary.port)
  const isInSync = async () => String(await server.send('INFO')).includes('master_link_status:up')
  await eventually(isInSync, 'the replica is in sync')
  await server.send('REPLICAOF', 'NO', 'ONE')
  // A pause would outlast this wait.
  expect((await holdfast.lock('a').acquire({ waitTime: 1_500 })).held).toBe(true)
})

test('a user who may not run INFO is granted locks after a restart', async () => {
  const server = stoppedLast(await startRedis({ config: ['user default on nopass ~* &* +@all -info'] }))
  const holdfast = await afterRestart(server, {})
  expect(await holdfast.lock('a').tryUsing(() => 'ran')).toMatchObject({ value: 'ran' })
})
