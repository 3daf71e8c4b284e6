/** A client from `connect()` replaces its dead links with replicas, Sentinels and in a cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { simulateRedis, startForSuite } from '../../../contract/servers.ts'
import { currentSimulation } from '../../../sim/core/simulation.ts'
import { startCluster } from '../../../support/cluster.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { connectForTest, openConnections, silence } from './connect-with.ts'

/** In a cluster, each name is on another primary. */
const NAMES = ['a', 'b', 'c']

function testDeadLinks(url: () => string): void {
  test('the first call succeeds after all links have been dropped, or only those for WAIT', async () => {
    const holdfast = await connectForTest(url(), { commandTimeout: 20_000 })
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
    const other = await holder.run(() => connectForTest(url()))
    const awaited = await holder.run(() => other.lock('a').acquire())
    const holdfast = await connectForTest(url())
    const held = await holdfast.lock('b').acquire()
    const waiting = holdfast.lock('a').acquire({ pollInterval: 25_000 })
    await sleep(100)
    silence(openConnections())
    await sleep(41_000)
    expect(held.held).toBe(true)
    await holder.run(() => awaited.release())
    expect(await Promise.race([waiting, sleep(100)])).toMatchObject({ held: true })
  })
}

describe('Sentinel', () => {
  const group = startForSuite(() => startSentinelGroup({ noFailover: true }))
  simulateRedis(() => ({ primaries: group().data.slice(0, 1), others: group().sentinels }))
  const hosts = () => group().sentinels.map(({ port }) => `127.0.0.1:${port}`)
  const url = () => `redis+sentinel://${hosts().join()}/${PRIMARY_NAME}`
  testDeadLinks(url)

  test('the dead links are replaced although two Sentinels have frozen', async () => {
    const lock = (await connectForTest(url())).lock('a')
    for (const { port } of group().sentinels.slice(0, 2))
      currentSimulation().network.listeners.get(port)?.process.pause()
    silence(openConnections())
    expect(await lock.using({ waitTime: 5_000 }, () => 'ran')).toBe('ran')
  })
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

test('on real time, the client finds the successor of a frozen cluster primary that was its only seed', async () => {
  await using cluster = await startCluster()
  const primary = await cluster.primaryOf(slotOf('a'))
  const url = `redis+cluster://127.0.0.1:${primary.port}`
  const holdfast = await connectForTest(url, { unavailableAfter: 90_000 })
  const work = () => holdfast.lock('a').using({ waitTime: 90_000 }, () => 'ran')
  await work()
  await cluster.waitForReplica(slotOf('a'))
  primary.pause()
  try {
    expect(await work()).toEqual('ran')
  } finally {
    primary.resume()
  }
}, 180_000)

test('on real time, the dropped links to a cluster are replaced', async () => {
  await using cluster = await startCluster({ replicas: 0, proxied: true, noFailover: true })
  const holdfast = await connectForTest(`redis+cluster://127.0.0.1:${cluster.port}`)
  const work = () => Promise.all(NAMES.map((name) => holdfast.lock(name).using(() => name)))
  await work()
  const proxies = cluster.nodes.map((node) => cluster.proxyOf(node))
  for (const proxy of proxies) proxy.blackHole()
  await Promise.all(proxies.map((proxy) => proxy.pass()))
  expect(await work()).toEqual(NAMES)
})

test('on real time, the error says that a cluster refuses the password of a second client', async () => {
  await using cluster = await startCluster({ replicas: 0, proxied: true, noFailover: true })
  const setUser = (...rules: string[]) =>
    Promise.all(cluster.nodes.map((node) => node.send('ACL', 'SETUSER', 'app', ...rules)))
  await setUser('on', '>old', '~*', '&*', '+@all')
  const lock = (await connectForTest(`redis+cluster://app:old@127.0.0.1:${cluster.port}`)).lock('a')
  await lock.using({ waitTime: 30_000 }, () => undefined)
  await setUser('resetpass', '>new')
  const proxies = cluster.nodes.map((node) => cluster.proxyOf(node))
  for (const proxy of proxies) proxy.blackHole()
  await Promise.all(proxies.map((proxy) => proxy.pass()))
  await expect(lock.acquire({ waitTime: 10_000 })).rejects.toThrow(/WRONGPASS/)
}, 120_000)
