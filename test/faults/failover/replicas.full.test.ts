/** Failovers and partitions of a primary with replicas. */
import { expect, test } from 'vitest'
import type { Endpoint } from '../../contract/topologies.ts'
import { eventually } from '../../support/eventually.ts'
import { startReplicas, type Replicas } from '../../support/replicas.ts'
import type { RedisServer } from '../../support/server.ts'
import { HoldfastGroup, LIBRARIES } from '../support/clients.ts'

/** Returns the endpoint of the current primary. Tests redirect it, as a DNS change would. */
function entryOf(servers: Replicas): Endpoint {
  return { kind: 'server', port: servers.portOf(servers.primary) }
}

function redirect(servers: Replicas, from: RedisServer, to: RedisServer): void {
  const proxy = servers.proxyOf(from)
  proxy.retarget(to.port)
  proxy.cutAll()
}

/** Renewals are so rare that only the check after a reconnect can detect a loss during a test. */
const RARE_RENEWALS = { lockWatchdogTimeout: 300_000 } as const

test.each(LIBRARIES)(
  'fault 56: with %s, a holder whose lock is lost in a failover is notified and cannot affect the next owner',
  async (library) => {
    await using servers = await startReplicas({ proxied: true })
    await using group = new HoldfastGroup()
    const before = servers.primary
    const entry = entryOf(servers)
    // Do not wait for replicas, so that the failover can lose the lock.
    const options = { replication: { acks: 0 }, ...RARE_RENEWALS } as const
    const [one, other] = [
      await group.open(library, entry, options),
      await group.open(library, entry, options),
    ]
    const first = await servers.loseWritesInFailover(() => one.lock('orders').acquire())
    redirect(servers, before, servers.primary)
    const second = await other.lock('orders').acquire({ waitTime: 10_000 })
    await eventually(() => first.signal.aborted, 'the first holder is notified')
    expect(first.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
    expect(first.held).toBe(false)
    expect(['expired', 'stolen', 'unknown']).toContain(await first.release())
    expect(await servers.primary.send('HGETALL', 'orders')).toEqual([second.owner, '1'])
    expect(second.held).toBe(true)
    expect(await second.release()).toBe('released')
  },
)

test.each(LIBRARIES)(
  'fault 57: with %s, a grant that no replica acknowledges is undone, and a later acquire succeeds',
  async (library) => {
    await using servers = await startReplicas()
    await using group = new HoldfastGroup()
    const holdfast = await group.open(library, entryOf(servers), { replication: { timeout: 150 } })
    const mutex = holdfast.lock('orders')
    await (await mutex.acquire()).release()
    for (const replica of servers.replicas) replica.pause()
    await expect(mutex.tryAcquire()).rejects.toMatchObject({ code: 'HOLDFAST_REPLICATION' })
    await eventually(
      async () => (await servers.primary.send('EXISTS', 'orders')) === 0,
      'the grant is undone',
    )
    for (const replica of servers.replicas) replica.resume()
    const lease = await mutex.acquire({ waitTime: 10_000 })
    expect(await servers.primary.send('HGETALL', 'orders')).toEqual([lease.owner, '1'])
    expect(await lease.release()).toBe('released')
  },
)

test.each([...LIBRARIES, 'valkey-glide 2'] as const)(
  'fault 58: with %s, the WAIT command is sent after the acquire script, on a dedicated connection',
  async (library) => {
    await using servers = await startReplicas({ proxied: true })
    await using group = new HoldfastGroup()
    const proxy = servers.proxyOf(servers.primary)
    const holdfast = await group.open(library, entryOf(servers))
    await holdfast.lock('orders').using(() => undefined)
    const waits = proxy.requests.filter(({ argv }) => /^wait$/i.test(argv[0] ?? ''))
    expect(waits.length).toBeGreaterThan(0)
    for (const wait of waits) {
      const same = proxy.requests.filter(({ connection }) => connection === wait.connection)
      const before = same[same.indexOf(wait) - 1]
      expect(before?.argv[0]).toMatch(/^eval/i)
      expect(before?.argv).toContain('orders')
    }
    // The release used the user's client, which never sends WAIT.
    const release = proxy.requests.filter(({ argv }) => argv.includes('orders')).at(-1)
    expect(waits.map(({ connection }) => connection)).not.toContain(release?.connection)
  },
)

test.each(LIBRARIES)(
  'fault 62: with %s, an acquire on a demoted primary retries READONLY errors until waitTime',
  async (library) => {
    await using servers = await startReplicas()
    await using group = new HoldfastGroup()
    const { primary } = servers
    const holdfast = await group.open(library, entryOf(servers), { replication: { acks: 0 } })
    await holdfast.lock('orders').using(() => undefined)
    const [replica] = servers.replicas
    await primary.send('REPLICAOF', '127.0.0.1', String(replica?.port))
    const refused = async (): Promise<number> =>
      Number(
        /^errorstat_READONLY:count=(\d+)/m.exec(String(await primary.send('INFO', 'errorstats')))?.[1] ?? 0,
      )
    const acquiring = holdfast.lock('orders').acquire({ waitTime: 30_000 })
    await expect(holdfast.lock('short').acquire({ waitTime: 1_000 })).rejects.toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
      message: expect.stringMatching(/READONLY/) as unknown,
    })
    await eventually(async () => (await refused()) > 2, 'the acquire is retried')
    await primary.send('REPLICAOF', 'NO', 'ONE')
    expect(await (await acquiring).release()).toBe('released')
  },
)

test.each(LIBRARIES)(
  'fault 65: with %s, a holder on the old primary is notified that its lease is lost when a partition heals',
  async (library) => {
    await using servers = await startReplicas({ proxied: true })
    await using group = new HoldfastGroup()
    const before = servers.primary
    const entry = entryOf(servers)
    const options = { replication: { acks: 0 }, commandTimeout: 500, ...RARE_RENEWALS } as const
    const [one, other] = [
      await group.open(library, entry, options),
      await group.open(library, entry, options),
    ]
    const [chosen] = servers.replicas
    if (chosen === undefined) throw new Error('there is no replica')
    // Promote the replica while the old primary keeps running and grants a lock.
    await chosen.send('REPLICAOF', 'NO', 'ONE')
    const first = await one.lock('orders').acquire()
    expect(first.held).toBe(true)
    expect(await chosen.send('EXISTS', 'orders')).toBe(0)
    await servers.promote(chosen)
    redirect(servers, before, chosen)
    await eventually(() => first.signal.aborted, 'the holder is notified')
    expect(first.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
    expect(await before.send('EXISTS', 'orders')).toBe(0)
    const second = await other.lock('orders').acquire({ waitTime: 10_000 })
    expect(second.held).toBe(true)
    expect(first.held).toBe(false)
  },
)

test.each(LIBRARIES.flatMap((library) => [[library, undefined] as const, [library, 'counter'] as const]))(
  'fault 123: with %s and fencingTokens: %s, only counter tokens repeat if a failover loses the last grant',
  async (library, fencingTokens) => {
    await using servers = await startReplicas({ proxied: true })
    await using group = new HoldfastGroup()
    const before = servers.primary
    const options = { replication: { acks: 0 }, fencingTokens, ...RARE_RENEWALS } as const
    const one = await group.open(library, entryOf(servers), options)
    await one.fencedLock('ledger').using(() => undefined)
    const first = await servers.loseWritesInFailover(() => one.fencedLock('ledger').acquire())
    redirect(servers, before, servers.primary)
    // Reconnect first, because an attempt on the broken connection might consume a token.
    expect(await one.fencedLock('ledger').isLocked()).toBe(false)
    const second = await one.fencedLock('ledger').acquire({ waitTime: 20_000 })
    expect(second.token <= first.token).toBe(fencingTokens === 'counter')
    await eventually(() => first.signal.aborted, 'the first holder is notified')
  },
)
