/**
 * Demonstrations of the failures that no lock on Redis can survive, and of the remedy for each.
 * `docs/reference/known-limits.md` lists them for users.
 */
import type { Lease, ReplicationOptions } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { startMasters } from '../../support/masters.ts'
import { startReplicas, writeThrough, type Replicas } from '../../support/replicas.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { granted, LEASE_MS, NAME, GRANT_TIMEOUT_MS, Clients, verdictOf, type Verdict } from './fixture.ts'

/** A failure that produces two holders, and its remedies. */
export interface KnownLimit {
  readonly title: string
  /** The steps that reproduce the failure. */
  readonly steps: string
  readonly reproduce: Trial
  readonly remedies: readonly Remedy[]
}

/** Runs a demonstration once, on its own servers. */
export type Trial = () => Promise<Verdict>

/** A setting or procedure that prevents the failure, and the verdict expected with it. */
export interface Remedy {
  readonly what: string
  readonly then: Verdict
  readonly trial: Trial
}

const AOF = ['--appendonly', 'yes', '--appendfsync', 'always']
const LEASE = { leaseTime: LEASE_MS }
const WAITING_LEASE = { ...LEASE, waitTime: GRANT_TIMEOUT_MS }
/** The size of a clock jump, which is longer than any lease in this file. */
const CLOCK_JUMP_MS = 120_000
/** Simulates a forward clock jump by shortening every TTL. ARGV: the jump in ms. */
const CLOCK_JUMP_SCRIPT = `
for _, key in ipairs(redis.call('keys', '*')) do
  local ttl = redis.call('pttl', key)
  if ttl >= 0 then redis.call('pexpire', key, ttl - ARGV[1]) end
end`
/** A lease time that expires during a demonstration. */
const SHORT_LEASE_MS = 5_000
/** The replication timeout when the replicas are stopped and cannot acknowledge. */
const SHORT_ACK_TIMEOUT_MS = 1_000
/** The replication timeout when a running replica is expected to acknowledge. */
const LONG_ACK_TIMEOUT_MS = GRANT_TIMEOUT_MS / 2

/** All known limits, in the order of the report. */
export const KNOWN_LIMITS: readonly KnownLimit[] = [
  {
    title: 'A primary dies before its replica has the grant',
    steps:
      'The replica is stopped and disconnected; the lock is granted; the primary is killed, and the replica promoted',
    reproduce: () => failover({ acks: 0 }),
    remedies: [
      {
        what: '`replication` as by default, while the replica is still connected',
        then: 'refused',
        trial: failoverOfSilentReplica,
      },
    ],
  },
  {
    title: 'Of two replicas, the one that lacks the grant takes over',
    steps:
      'One replica is stopped and disconnected; the lock is granted; the primary is killed, and that replica promoted',
    reproduce: () => wrongReplica({ timeout: LONG_ACK_TIMEOUT_MS }),
    remedies: [{ what: "`acks: 'all'`", then: 'refused', trial: () => wrongReplica({ acks: 'all' }) }],
  },
  {
    title: 'An isolated primary keeps granting',
    steps: 'The replica is promoted while the old primary still runs; one client stays on the old primary',
    reproduce: () => split({ acks: 0 }),
    remedies: [
      { what: '`replication` with a number (`acks: 1`)', then: 'refused', trial: () => split({ acks: 1 }) },
      {
        what: '`min-replicas-to-write 1` on the servers',
        then: 'refused',
        trial: () => split({ acks: 0 }, ['--min-replicas-to-write', '1', '--min-replicas-max-lag', '1']),
      },
    ],
  },
  {
    title: 'An isolated primary keeps renewing',
    steps:
      'The lock is granted; the replica is promoted; the holder stays on the old primary and extends its lease',
    reproduce: () => splitWhileHeld({ acks: 1, renewals: false }),
    remedies: [
      {
        what: 'a number as `acks`, without `renewals: false`',
        then: 'one holder',
        trial: () => splitWhileHeld({ acks: 1 }),
      },
    ],
  },
  {
    title: 'A server restarts without its data',
    steps: 'The lock is granted; the server is killed and started again',
    reproduce: () => restart([]),
    remedies: [{ what: '`appendonly yes`', then: 'one holder', trial: () => restart(AOF) }],
  },
  {
    title: 'A primary restarts without its data before a failover',
    steps:
      'The lock is granted and replicated; the primary is killed and restarts at once; its full sync empties both replicas',
    reproduce: () => primaryRestart([]),
    remedies: [
      { what: '`appendonly yes` on every server', then: 'one holder', trial: () => primaryRestart(AOF) },
    ],
  },
  {
    title: 'A server evicts keys when its memory is full',
    steps:
      'The lock is granted; other clients write until `maxmemory` is reached; the limit is lifted, and a new process asks',
    reproduce: () => eviction('allkeys-random'),
    remedies: [
      { what: '`maxmemory-policy noeviction`', then: 'one holder', trial: () => eviction('noeviction') },
    ],
  },
  {
    title: "A server's clock jumps ahead",
    steps:
      'The lock is granted; every TTL on the server is shortened by two minutes, as a clock jump would do',
    reproduce: () => clockJump(1),
    remedies: [
      {
        what: 'A red lock over three servers that have all voted, of which one jumps',
        then: 'one holder',
        trial: () => clockJump(3),
      },
    ],
  },
  {
    title: 'The clock jumps ahead on a server whose vote a red lock needs',
    steps:
      'Two of three servers vote while the third is down; one of the two jumps by two minutes; the third returns and votes for another client',
    reproduce: () => redLockMemberFailure(jump),
    remedies: [
      {
        what: 'Bringing a failed member back first, so that all three vote',
        then: 'one holder',
        trial: () => clockJump(3),
      },
    ],
  },
  {
    title: 'A member of a red lock restarts without its data',
    steps:
      'Two of three servers vote; one of them is killed and restarted; the third votes for another client',
    reproduce: () => redLockMemberFailure(restarted),
    remedies: [
      {
        what: '`appendonly yes`, `appendfsync always`',
        then: 'one holder',
        trial: () => redLockMemberFailure(restarted, { args: AOF }),
      },
      {
        what: 'Restarting it only after the longest lease',
        then: 'one holder',
        trial: () => redLockMemberFailure(restartedAfterwards, { leaseTime: SHORT_LEASE_MS }),
      },
    ],
  },
]

async function failover(replication: ReplicationOptions): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 1 })
  await using clients = new Clients()
  const one = clients.join(servers.primary.port, {
    replication: { timeout: SHORT_ACK_TIMEOUT_MS, ...replication },
  })
  await one.lock('before').using(() => undefined)
  const first = await servers.loseWritesInFailover(() => granted(one.lock(NAME).tryAcquire(LEASE)))
  const other = clients.join(servers.primary.port)
  return verdictOf(first, await other.lock(NAME).tryAcquire(LEASE))
}

/** The replica stays connected. Behind one address, Holdfast soon stops waiting for one that the primary no longer lists. */
async function failoverOfSilentReplica(): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 1 })
  await using clients = new Clients()
  const one = clients.join(servers.primary.port, { replication: { timeout: SHORT_ACK_TIMEOUT_MS } })
  await one.lock('before').using(() => undefined)
  for (const replica of servers.replicas) replica.pause()
  const first = await granted(one.lock(NAME).tryAcquire(LEASE))
  await servers.loseWritesInFailover(() => Promise.resolve())
  return verdictOf(first, await clients.join(servers.primary.port).lock(NAME).tryAcquire(LEASE))
}

async function wrongReplica(replication: ReplicationOptions): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 2 })
  await using clients = new Clients()
  const one = clients.join(servers.primary.port, {
    replication: { timeout: SHORT_ACK_TIMEOUT_MS, ...replication },
  })
  await one.lock('before').using(() => undefined)
  const first = await writeThenPromoteStaleReplica(servers, () => granted(one.lock(NAME).tryAcquire(LEASE)))
  const other = clients.join(servers.primary.port)
  return verdictOf(first, await other.lock(NAME).tryAcquire(LEASE))
}

/** Runs `write` while one replica is cut off, then kills the primary and promotes that replica. */
async function writeThenPromoteStaleReplica<T>(servers: Replicas, write: () => Promise<T>): Promise<T> {
  const [stale, current] = servers.replicas
  if (stale === undefined || current === undefined) throw new Error('two replicas are needed')
  const { primary } = servers
  stale.pause()
  // A stopped replica would still read its socket buffer later, so its connection must be closed. The primary
  // does not identify the connections reliably, so close both; the running replica reconnects.
  await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
  await writeThrough(primary, 1, 'SET', 'follows', 'again')
  const result = await write()
  await primary.kill()
  await current.kill()
  stale.resume()
  await servers.promote(stale)
  return result
}

async function split(replication: ReplicationOptions, args: readonly string[] = []): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 1, args })
  await using clients = new Clients()
  const [replica] = servers.replicas
  if (replica === undefined) throw new Error('the deployment has no replica')
  const { primary } = servers
  const one = clients.join(primary.port, { replication: { timeout: SHORT_ACK_TIMEOUT_MS, ...replication } })
  await one.lock('before').using(() => undefined)
  await replica.send('REPLICAOF', 'NO', 'ONE')
  await replica.send('CONFIG', 'SET', 'min-replicas-to-write', '0')
  await eventually(() => isAlone(primary), 'the old primary to notice that it has no replicas')
  const other = clients.join(replica.port)
  const second = await other.lock(NAME).tryAcquire(LEASE)
  const first = await granted(one.lock(NAME).tryAcquire(LEASE))
  return verdictOf(first, second)
}

async function splitWhileHeld(replication: ReplicationOptions): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 1 })
  await using clients = new Clients()
  const [replica] = servers.replicas
  if (replica === undefined) throw new Error('the deployment has no replica')
  const one = clients.join(servers.primary.port, { replication })
  const first = await one.lock(NAME).acquire({ ...WAITING_LEASE, leaseTime: SHORT_LEASE_MS })
  await replica.send('REPLICAOF', 'NO', 'ONE')
  await first.extend(LEASE_MS).catch(() => undefined)
  return verdictOf(first, await clients.join(replica.port).lock(NAME).acquire(WAITING_LEASE))
}

/**
 * Whether a primary knows that it has no replicas. Redis updates the count for `min-replicas-to-write` only
 * once a second.
 */
async function isAlone(primary: RedisServer): Promise<boolean> {
  const info = String(await primary.send('INFO', 'replication'))
  return info.includes('connected_slaves:0') && !/min_slaves_good_slaves:[1-9]/.test(info)
}

async function restart(args: readonly string[]): Promise<Verdict> {
  await using server = await startRedis({ args })
  await using clients = new Clients()
  const first = await granted(clients.join(server.port).lock(NAME).tryAcquire(LEASE))
  await server.kill()
  await server.start()
  return verdictOf(first, await clients.join(server.port).lock(NAME).tryAcquire(LEASE))
}

async function primaryRestart(args: readonly string[]): Promise<Verdict> {
  await using servers = await startReplicas({ replicas: 2, args })
  await using clients = new Clients()
  const { primary, replicas } = servers
  const one = clients.join(primary.port, { replication: { acks: 'all' } })
  // Newly started replicas may need a moment before they acknowledge.
  const first = await granted(one.lock(NAME).tryAcquire(WAITING_LEASE))
  await primary.kill()
  await primary.start()
  const follows = async (replica: RedisServer): Promise<boolean> =>
    String(await replica.send('INFO', 'replication')).includes('master_link_status:up')
  for (const replica of replicas) await eventually(() => follows(replica), 'the replica to reconnect')
  const other = clients.join(primary.port, { replication: { acks: 0 } })
  return verdictOf(first, await other.lock(NAME).tryAcquire(LEASE))
}

async function eviction(policy: string): Promise<Verdict> {
  await using server = await startRedis({ args: ['--maxmemory', '3mb', '--maxmemory-policy', policy] })
  await using clients = new Clients()
  const first = await granted(clients.join(server.port).lock(NAME).tryAcquire(LEASE))
  for (let count = 0; count < 20_000 && (await server.send('EXISTS', NAME)) === 1; count++)
    if (await isFull(server, count)) break
  // A new process cannot see evictions that have ended.
  await server.send('CONFIG', 'SET', 'maxmemory', 0)
  return verdictOf(first, await clients.join(server.port).lock(NAME).tryAcquire(LEASE))
}

/** Acquires a red lock over `count` servers, then makes the first server's clock jump. */
async function clockJump(count: number): Promise<Verdict> {
  await using masters = await startMasters({ count })
  await using clients = new Clients()
  const ports = masters.servers.map(({ port }) => port)
  const first = await granted(clients.redLock(ports).tryAcquire(LEASE))
  // A majority is enough for the grant, so the last vote may still be in flight.
  for (const server of masters.servers)
    await eventually(async () => (await server.send('EXISTS', NAME)) === 1, 'the vote of each server')
  await masters.servers[0]?.send('EVAL', CLOCK_JUMP_SCRIPT, 0, CLOCK_JUMP_MS)
  return verdictOf(first, await clients.redLock(ports).tryAcquire(LEASE))
}

async function isFull(server: RedisServer, count: number): Promise<boolean> {
  return server.send('SET', `filler:${String(count)}`, 'x'.repeat(10_000)).then(
    () => false,
    () => true,
  )
}

/** A failure of a server that has voted for a lease. */
type ServerFailure = (server: RedisServer, lease: Lease | undefined) => Promise<unknown>

function jump(server: RedisServer): Promise<unknown> {
  return server.send('EVAL', CLOCK_JUMP_SCRIPT, 0, CLOCK_JUMP_MS)
}

async function restarted(server: RedisServer): Promise<void> {
  await server.kill()
  await server.start()
}

/** Kills a server, and restarts it only after the lease has ended. */
async function restartedAfterwards(server: RedisServer, lease: Lease | undefined): Promise<void> {
  await server.kill()
  await eventually(() => lease?.held !== true, 'the end of the lease')
  await server.start()
}

/**
 * Two clients request a red lock over three servers. The third server is down for the first client, the second
 * server then suffers `failure`, and the first server is stopped for the second client.
 */
async function redLockMemberFailure(
  failure: ServerFailure,
  {
    args = [],
    leaseTime = LEASE_MS,
  }: { readonly args?: readonly string[]; readonly leaseTime?: number } = {},
): Promise<Verdict> {
  const servers = await Promise.all([1, 2, 3].map(() => startRedis({ args })))
  const [a, b, c] = servers
  if (a === undefined || b === undefined || c === undefined) throw new Error('three servers are needed')
  try {
    await using clients = new Clients()
    const all = servers.map(({ port }) => port)
    // The third server misses the first client's request.
    await c.kill()
    const first = await granted(clients.redLock(all).tryAcquire({ leaseTime }))
    await c.start()
    await failure(b, first)
    a.pause()
    // Wait long enough for a possible grant on a busy machine, but only briefly where persistence should
    // prevent it.
    const waitTime = args.length === 0 ? GRANT_TIMEOUT_MS : 2_000
    const second = await granted(clients.redLock(all).tryAcquire({ leaseTime: LEASE_MS, waitTime }))
    a.resume()
    return verdictOf(first, second)
  } finally {
    await Promise.all(servers.map((server) => server.stop()))
  }
}
