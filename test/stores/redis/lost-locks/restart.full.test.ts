/** A server that restarts without its data has lost every lock, and their holders must hear of it first. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  connect,
  createHoldfast,
  ManualClock,
  type Clock,
  type Holdfast,
  type HoldfastOptions,
  type WakeupEvent,
} from 'holdfast'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { systemClock } from '../../../../src/util/clock.ts'
import { CLIENTS, type ClientKind } from '../../../contract/clients.ts'
import type { Endpoint } from '../../../contract/topologies.ts'
import { markHandled, untilSettled } from '../../../faults/support/helpers.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { trackPromise } from '../../../support/intercepting-engine.ts'
import { startProxy } from '../../../support/proxy.ts'
import { raw } from '../../../support/raw.ts'
import { startReplicas, waitForReplicas, writeThrough } from '../../../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { OBJECTS } from './objects.ts'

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

/** Returns an instance that knew the server at `port` before `restart`, and has reconnected. Its clock stands still. */
async function afterRestart(port: number, restart: () => Promise<unknown>, options: HoldfastOptions = {}) {
  const client = new Redis(port, '127.0.0.1').on('error', () => undefined)
  const clock = new ManualClock()
  const holdfast = createHoldfast(client, { clock, commandTimeout: 30_000, identity: false, ...options })
  onTestFinished(async () => {
    await untilSettled(clock, holdfast.close({ drain: 0 }))
    client.disconnect()
  })
  await holdfast.lock('before').using(() => undefined)
  const reconnected = new Promise((resolve) => client.once('ready', resolve))
  await restart()
  await reconnected
  // This reply follows that to the instance's INFO.
  await client.ping()
  const settle = async <T>(promise: Promise<T>): Promise<T> => {
    await untilSettled(clock, promise)
    return promise
  }
  /** Resolves to the call's result, after it has checked that the server's grant of `key` is held back for the pause. */
  const expectPause = async <T>(call: Promise<T>, server: RedisServer, key = 'a'): Promise<T> => {
    const state = trackPromise(call)
    await untilGranted(server, key)
    await clock.advance(1_500)
    await sleep(200)
    expect(state.settled).toBe(false)
    return settle(call)
  }
  return { holdfast, clock, settle, expectPause }
}

const untilGranted = (server: RedisServer, key: string) =>
  eventually(async () => String(await server.send('KEYS', `${key}*`)) !== '', 'the server has granted')

test.each([{}, { replication: { acks: 0 } }])(
  'with %j, every object with a lease waits after a restart, and is then granted',
  async (options) => {
    const server = stoppedLast(await startRedis())
    const { holdfast, expectPause } = await afterRestart(server.port, () => server.restart(), options)
    const calls = Object.entries(OBJECTS).map(([kind, take]) => take(holdfast, kind))
    await expectPause(Promise.race(calls), server, 'permit')
    expect(await Promise.all(calls)).not.toContain(null)
  },
  TIMEOUT_MS,
)

test('a call that cannot wait out the pause names the restart, and leaves no lock behind', async () => {
  const server = stoppedLast(await startRedis())
  const { holdfast, settle } = await afterRestart(server.port, () => server.restart())
  const call = markHandled(holdfast.lock('a').acquire({ waitTime: 700 }))
  await untilGranted(server, 'a')
  await expect(settle(call)).rejects.toThrow(/has just restarted/)
  await eventually(async () => (await server.send('EXISTS', 'a')) === 0, 'the grant is undone')
})

test('the pause runs out while the instance is idle', async () => {
  const server = stoppedLast(await startRedis())
  const { holdfast, clock } = await afterRestart(server.port, () => server.restart())
  await clock.advance(0)
  await clock.advance(2_000)
  expect(await holdfast.lock('a').tryAcquire()).not.toBeNull()
})

test('grants also pause for an empty server that started before it took over', async () => {
  const [old, next] = [stoppedLast(await startRedis()), stoppedLast(await startRedis())]
  await eventually(
    async () => !/uptime_in_seconds:[01]\r/.test(String(await next.send('INFO'))),
    'it has run for 2 s',
  )
  const address = await startProxy({ port: old.port })
  onTestFinished(() => address.close())
  const { holdfast, expectPause } = await afterRestart(address.port, () => {
    address.retarget(next.port)
    return old.stop()
  })
  expect(await expectPause(holdfast.lock('a').tryAcquire(), next)).not.toBeNull()
})

test(
  'the pause applies to a primary whose replica is back before the instance is',
  async () => {
    const { primary } = stoppedLast(await startReplicas({ replicas: 1 }))
    const address = await startProxy({ port: primary.port })
    onTestFinished(() => address.close())
    const { holdfast, expectPause } = await afterRestart(address.port, async () => {
      address.refuse()
      await primary.restart()
      await waitForReplicas(primary, 1)
      await writeThrough(primary, 1, 'SET', 'in sync', 1)
      await address.accept()
    })
    expect(await expectPause(holdfast.lock('a').tryAcquire(), primary)).not.toBeNull()
  },
  TIMEOUT_MS,
)

test(
  'a grant that a second restart erases during the pause is taken again',
  async () => {
    const server = stoppedLast(await startRedis())
    const { holdfast, settle } = await afterRestart(server.port, () => server.restart())
    const lease = holdfast.lock('a').tryAcquire()
    await untilGranted(server, 'a')
    await server.restart()
    const { owner } = (await settle(lease)) ?? {}
    expect(await server.send('HKEYS', 'a')).toEqual([owner])
  },
  TIMEOUT_MS,
)

test('a server that came back as a replica, and was then promoted, grants without a pause', async () => {
  const primary = stoppedLast(await startRedis())
  const server = stoppedLast(await startRedis())
  const { holdfast, clock } = await afterRestart(server.port, () => server.restart(), {
    replication: { acks: 0 },
  })
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 0)
  await server.send('REPLICAOF', '127.0.0.1', primary.port)
  const isInSync = async () => String(await server.send('INFO')).includes('master_link_status:up')
  await eventually(isInSync, 'the replica is in sync')
  await server.send('REPLICAOF', 'NO', 'ONE')
  // The last reading is now outdated, and a second of the pause would be left.
  await clock.advance(1_000)
  expect((await holdfast.lock('a').acquire()).held).toBe(true)
})

test('a user who may not run INFO is granted locks after a restart', async () => {
  const server = stoppedLast(await startRedis({ config: ['user default on nopass ~* &* +@all -info'] }))
  const { holdfast } = await afterRestart(server.port, () => server.restart())
  expect(await holdfast.lock('a').tryUsing(() => 'ran')).toMatchObject({ value: 'ran' })
})

test(
  'a holder keeps asking a server that loads its data, however long that expects to take',
  async () => {
    const server = stoppedLast(await startRedis({ args: ['--enable-debug-command', 'yes'] }))
    using proxy = await startProxy({ port: server.port })
    await using holdfast = await connect(proxy.url, RARE_RENEWALS)
    const { signal } = await holdfast.lock('a').acquire()
    await server.send('FLUSHALL')
    await server.send('EVAL', "for i = 1, 2000 do redis.call('set', i, string.rep('x', 2000)) end", 0)
    await server.send('CONFIG', 'SET', 'key-load-delay', 100_000, 'rdbcompression', 'no')
    await server.send('CONFIG', 'SET', 'loading-process-events-interval-bytes', 1_024)
    const admin = await raw(server.port)
    const reloaded = admin.command('DEBUG', 'RELOAD')
    await eventually(
      async () => /loading_eta_seconds:\d{3}/.test(String(await server.send('INFO'))),
      'it loads',
    )
    const countReadyChecks = () => proxy.count(({ name }) => name === 'INFO')
    const before = countReadyChecks()
    proxy.cutAll()
    // By default, ioredis would ask every 10 s.
    await eventually(() => countReadyChecks() > before + 8, 'the client has asked again and again')
    await server.send('CONFIG', 'SET', 'key-load-delay', 0)
    await reloaded
    await admin[Symbol.asyncDispose]()
    await eventually(() => signal.aborted, 'the holder knows')
  },
  TIMEOUT_MS,
)

test.each<[string, (url: string) => Promise<Holdfast>]>([
  ['connect()', (url) => connect(url, { commandTimeout: 30_000 })],
  ['an address', (url) => Promise.resolve(createHoldfast(url))],
  [
    'its own client',
    (url) => {
      const client = new Redis(url, { retryStrategy: () => 50 }).on('error', () => undefined)
      onTestFinished(() => client.disconnect())
      return Promise.resolve(createHoldfast(client))
    },
  ],
])(
  'a process that starts during an outage with %s lets the holder hear of the restart first',
  async (_, open) => {
    const server = stoppedLast(await startRedis())
    const url = `redis://127.0.0.1:${server.port}`
    const client = new Redis(url, { retryStrategy: () => null }).on('error', () => undefined)
    onTestFinished(() => client.disconnect())
    await using holder = createHoldfast(client, RARE_RENEWALS)
    const lease = await holder.lock('a').acquire()
    await shutDown(server)
    const overlap = open(url).then(async (holdfast) => {
      await using newcomer = holdfast
      return await newcomer.lock('a').using({ waitTime: 60_000 }, () => lease.held)
    })
    await sleep(1_000)
    await server.restart()
    await Promise.race([overlap, untilGranted(server, 'a')])
    await client.connect()
    expect(await overlap).toBe(false)
  },
  TIMEOUT_MS,
)

test(
  'a connect() that follows a failed one also observes the pause, but the next one does not',
  async () => {
    const server = stoppedLast(await startRedis())
    const url = `redis://127.0.0.1:${server.port}`
    // With data to load, the pause does not depend on how soon the client connects.
    await server.send('SET', 'data', 1)
    await server.send('SAVE')
    await shutDown(server)
    await expect(connect(url)).rejects.toThrow(/ECONNREFUSED|listen/)
    await server.start()
    const clock = new ManualClock()
    await using holdfast = await connect(url, { clock, identity: false })
    const call = markHandled(holdfast.lock('a').acquire({ waitTime: 700 }))
    await untilGranted(server, 'a')
    await untilSettled(clock, call)
    await expect(call).rejects.toThrow(/has just restarted/)
    await using later = await connect(url, { clock, identity: false })
    // The clock stands still, so a pause would never end.
    expect(await later.lock('b').using(() => 'ran')).toBe('ran')
  },
  TIMEOUT_MS,
)

const RESTART_LOSS = {
  reason: 'stolen',
  message: expect.stringMatching(/the server has restarted/) as unknown,
}

/** A loss waits only briefly for INFO. In a pool that follows the renewal, so a busy machine must not cut the wait short. */
const SLOW_TIMERS: Clock = {
  ...systemClock,
  setTimer: (callback, delayMs, keepAlive) =>
    systemClock.setTimer(callback, delayMs + Math.min(30 * delayMs, 3_000), keepAlive),
}

test(
  'a loss names the restart although an earlier INFO is stuck on another connection of the pool',
  async () => {
    const [old, next] = [stoppedLast(await startRedis()), stoppedLast(await startRedis())]
    using proxy = await startProxy({ port: old.port })
    const endpoint = { kind: 'server', port: proxy.port } as const
    const holdfast = await join(CLIENTS['node-redis 6 pool'], endpoint, {
      commandTimeout: 30_000,
      clock: SLOW_TIMERS,
    })
    const { signal } = await holdfast.lock('a').acquire()
    // The first INFO tries the command on a connection of its own.
    let infoCount = 0
    const stuck = proxy.holdRequests(({ name }) => name === 'INFO' && ++infoCount === 2)
    const renewal = proxy.holdRequests(({ name }) => name === 'EVALSHA')
    proxy.retarget(next.port)
    proxy.cutAll()
    await stuck.caught()
    renewal.release()
    await once(signal, 'abort')
    expect(signal.reason).toMatchObject(RESTART_LOSS)
    stuck.release()
  },
  TIMEOUT_MS,
)

test(
  'with every client, a lease that a restart has ended says so',
  async () => {
    const server = stoppedLast(await startRedis())
    const losses: Promise<unknown>[] = []
    for (const kind of ALL) {
      const options = WITHOUT_POOLS.includes(kind) ? {} : { clock: SLOW_TIMERS }
      const holdfast = await join(kind, { kind: 'server', port: server.port }, options)
      const { signal } = await holdfast.lock(kind.name).acquire()
      losses.push(once(signal, 'abort').then((): unknown => signal.reason))
    }
    await shutDown(server).then(() => server.restart())
    expect(await Promise.all(losses)).toMatchObject(ALL.map(() => RESTART_LOSS))
  },
  TIMEOUT_MS,
)

test(
  'using() and once() name the restart, but not for a lease that is removed afterwards',
  async () => {
    const server = stoppedLast(await startRedis())
    await using holdfast = await connect(`redis://127.0.0.1:${server.port}`)
    const work = async ({ signal }: { readonly signal: AbortSignal }) => {
      await Promise.all([once(signal, 'abort'), server.restart()])
    }
    await expect(holdfast.lock('a').using(work)).rejects.toMatchObject(RESTART_LOSS)
    await expect(holdfast.once('job', { every: 3_600_000 }, work)).rejects.toMatchObject(RESTART_LOSS)
    const both = holdfast.multiLock([holdfast.lock('b'), holdfast.lock('c')])
    await expect(both.using({ waitTime: 30_000 }, work)).rejects.toMatchObject(RESTART_LOSS)
    const removed = holdfast.lock('a').using({ waitTime: 30_000 }, () => server.send('DEL', 'a'))
    await expect(removed).rejects.toThrow(/the key was removed/)
  },
  TIMEOUT_MS,
)
