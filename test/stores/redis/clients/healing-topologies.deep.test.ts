/** A client from `connect()` replaces its dead links with replicas, Sentinels and in a cluster. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { simulateRedis, startForSuite } from '../../../contract/servers.js'
import { currentSimulation } from '../../../sim/core/simulation.js'
import { startCluster } from '../../../support/cluster.js'
import { eventually } from '../../../support/eventually.js'
import '../../../support/glide.js'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.js'
import { connectWith, GLIDE, openConnections, silence, SIMULATED_LIBRARIES } from './connect-with.js'

/** In a cluster, each name is on another primary. */
const NAMES = ['a', 'b', 'c']

function testDeadLinks(url: () => string): void {
  describe.each(SIMULATED_LIBRARIES)('with %s', (library) => {
    test('the first call succeeds after all links have been dropped, or only those for WAIT', async () => {
      const holdfast = await connectWith(library, url(), { commandTimeout: 20_000 })
      const work = () =>
        Promise.all(NAMES.map((name) => holdfast.lock(name).using({ waitTime: 5_000 }, () => name)))
      await work()
      silence(openConnections())
      expect(await work()).toEqual(NAMES)
      // Each primary's connection for WAIT is opened last.
      silence(openConnections().slice(-1))
      expect(await work()).toEqual(NAMES)
      await holdfast.close()
      await sleep(100)
      expect(openConnections()).toEqual([])
    })

    test('a lease is kept and a waiter gets its message after all links have died', async () => {
      const holder = currentSimulation().spawn('holder')
      const other = await holder.run(() => connectWith(library, url()))
      const awaited = await holder.run(() => other.lock('a').acquire())
      const holdfast = await connectWith(library, url())
      const held = await holdfast.lock('b').acquire()
      const waiting = holdfast.lock('a').acquire({ pollInterval: 25_000 })
      await sleep(100)
      silence(openConnections())
      await sleep(41_000)
      expect(held.held).toBe(true)
      await holder.run(() => awaited.release())
      expect(await Promise.race([waiting, sleep(100)])).toMatchObject({ held: true })
    })
  })
}

describe('Sentinel', () => {
  const group = startForSuite(() => startSentinelGroup({ noFailover: true }))
  simulateRedis(() => ({ primaries: group().data.slice(0, 1), others: group().sentinels }))
  const hosts = () => group().sentinels.map(({ port }) => `127.0.0.1:${port}`)
  const url = () => `redis+sentinel://${hosts().join()}/${PRIMARY_NAME}`
  testDeadLinks(url)

  test.each(SIMULATED_LIBRARIES)(
    '%s replaces its dead links although two Sentinels have frozen',
    async (library) => {
      const lock = (await connectWith(library, url())).lock('a')
      for (const { port } of group().sentinels.slice(0, 2))
        currentSimulation().network.listeners.get(port)?.process.pause()
      silence(openConnections())
      expect(await lock.using({ waitTime: 5_000 }, () => 'ran')).toBe('ran')
    },
  )
})

describe('a cluster', () => {
  const cluster = startForSuite(async () => {
    const started = await startCluster({ noFailover: true })
    const primaries = (await started.ranges()).map(({ primary }) => primary)
    return Object.assign(started, { primaries })
  })
  simulateRedis(() => {
    const { primaries, nodes } = cluster()
    return { primaries, others: nodes.filter((node) => !primaries.includes(node)), isCluster: true }
  })
  testDeadLinks(() => `redis+cluster://127.0.0.1:${cluster().port}`)
})

test('on real time, each library finds the successor of a frozen cluster primary that was its only seed', async () => {
  await using cluster = await startCluster()
  const primary = await cluster.primaryOf(slotOf('a'))
  const url = `redis+cluster://127.0.0.1:${primary.port}`
  const instances = await Promise.all(
    [...SIMULATED_LIBRARIES, GLIDE].map((library) => connectWith(library, url, { unavailableAfter: 90_000 })),
  )
  const work = () =>
    Promise.all(instances.map((holdfast, i) => holdfast.lock(`{a}${i}`).using({ waitTime: 90_000 }, () => i)))
  await work()
  await cluster.waitForReplica(slotOf('a'))
  primary.pause()
  try {
    expect(await work()).toEqual([0, 1, 2, 3, 4])
  } finally {
    primary.resume()
  }
}, 180_000)

test('valkey-glide replaces its dropped links to a cluster', async () => {
  await using cluster = await startCluster({ replicas: 0, proxied: true, noFailover: true })
  const holdfast = await connectWith(GLIDE, `redis+cluster://127.0.0.1:${cluster.port}`)
  const work = () => Promise.all(NAMES.map((name) => holdfast.lock(name).using(() => name)))
  await work()
  const proxies = cluster.nodes.map((node) => cluster.proxyOf(node))
  for (const proxy of proxies) proxy.blackHole()
  await Promise.all(proxies.map((proxy) => proxy.pass()))
  expect(await work()).toEqual(NAMES)
})

test.each(['ioredis', 'redis', GLIDE])(
  'on real time, %s says that a cluster refuses the password of a second client',
  async (library) => {
    await using cluster = await startCluster({ replicas: 0, proxied: true, noFailover: true })
    const setUser = (...rules: string[]) =>
      Promise.all(cluster.nodes.map((node) => node.send('ACL', 'SETUSER', 'app', ...rules)))
    await setUser('on', '>old', '~*', '&*', '+@all')
    const lock = (await connectWith(library, `redis+cluster://app:old@127.0.0.1:${cluster.port}`)).lock('a')
    await lock.using({ waitTime: 30_000 }, () => undefined)
    await setUser('resetpass', '>new')
    const proxies = cluster.nodes.map((node) => cluster.proxyOf(node))
    for (const proxy of proxies) proxy.blackHole()
    await Promise.all(proxies.map((proxy) => proxy.pass()))
    await expect(lock.acquire({ waitTime: 10_000 })).rejects.toThrow(/WRONGPASS/)
  },
  120_000,
)

test('valkey-glide gains no connections to the other primaries while one is down', async () => {
  await using cluster = await startCluster({ replicas: 0, noFailover: true })
  const [dead, healthy] = [await cluster.primaryOf(slotOf('a')), await cluster.primaryOf(slotOf('b'))]
  const holdfast = await connectWith(GLIDE, `redis+cluster://127.0.0.1:${healthy.port}`)
  await holdfast.lock('a').using({ waitTime: 30_000 }, () => undefined)
  const countConnections = async () =>
    String(await healthy.send('CLIENT', 'LIST'))
      .trim()
      .split('\n').length
  const before = await countConnections()
  await dead.kill()
  for (let round = 0; round < 3; round++) {
    await expect(holdfast.lock('a').tryAcquire()).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    await expect(holdfast.locks({ pattern: 'none' }).next()).rejects.toThrow()
  }
  await eventually(async () => (await countConnections()) <= before, 'only the first connections are open')
}, 120_000)

test.each(['redis5', 'redis'])(
  'on real time, %s leaves no connection behind after its attempts to reach a frozen Sentinel primary',
  async (library) => {
    await using group = await startSentinelGroup({ noFailover: true })
    const [primary] = group.data
    if (primary === undefined) throw new Error('The group has no primary')
    const url = `redis+sentinel://127.0.0.1:${group.sentinels[0]?.port}/${PRIMARY_NAME}/1`
    const sockets: Socket[] = []
    const onSocket = (message: unknown) => sockets.push((message as { socket: Socket }).socket)
    const log = vi.spyOn(console, 'log')
    subscribe('net.client.socket', onSocket)
    onTestFinished(() => {
      unsubscribe('net.client.socket', onSocket)
      log.mockRestore()
    })
    const holdfast = await connectWith(library, url, { unavailableAfter: 90_000 })
    primary.pause()
    const call = holdfast.lock('a').isLocked().catch(String)
    await sleep(2_500)
    await holdfast.close({ drain: 0 })
    await call
    // The library retries within this time, if it still does.
    await sleep(3_000)
    const openSockets = sockets.filter(({ destroyed }) => !destroyed)
    primary.resume()
    expect(sockets.length).toBeGreaterThan(3)
    expect(openSockets).toHaveLength(0)
    expect(log).not.toHaveBeenCalled()
  },
)
