/** If a primary is demoted while a grant waits for its replica, the reply to WAIT is not a confirmation. */
import { expect, test } from 'vitest'
import type { ReplicationOptions } from 'holdfast'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2, type Variant } from '../clients/variants.ts'
import { openInstance } from '../doctor/fixture.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy, type Proxy } from '../../../support/proxy.ts'
import type { Request } from '../../../support/proxy-rules.ts'
import { waitForReplicas, startReplicas } from '../../../support/replicas.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { commandCount } from './fixture.ts'

/** Long enough for a busy machine to demote the primary while WAIT is pending. */
const LONG_TIMEOUT = { commandTimeout: 25_000 } as const
const WAIT_TIMEOUT_MS = 20_000

interface Demotion {
  /** The demoted primary's reply to WAIT. */
  readonly answer: string
  /** Demotes the primary at the moment that produces this reply. */
  readonly demote: (
    primary: RedisServer,
    proxy: Proxy,
    makeReplica: () => Promise<unknown>,
  ) => Promise<unknown>
}

const DEMOTIONS: readonly Demotion[] = [
  {
    answer: 'UNBLOCKED',
    demote: async (primary, _, makeReplica) => {
      const waits = async (): Promise<boolean> =>
        String(await primary.send('INFO', 'clients')).includes('blocked_clients:1')
      await eventually(waits, 'WAIT is blocking')
      await makeReplica()
    },
  },
  {
    answer: 'WAIT cannot be used with replica instances',
    demote: async (primary, proxy, makeReplica) => {
      const gate = proxy.holdRequests('WAIT')
      await eventually(async () => (await primary.send('EXISTS', 'orders')) === 1, 'a grant')
      await gate.caught()
      await makeReplica()
      gate.release()
    },
  },
]

const DEFAULT_ACKS: ReplicationOptions = { timeout: WAIT_TIMEOUT_MS }
const EXPLICIT_ACKS: ReplicationOptions = { acks: 1, timeout: WAIT_TIMEOUT_MS }

const CASES = DEMOTIONS.flatMap((cut) => [
  { variant: IOREDIS_6, cut, replication: DEFAULT_ACKS },
  { variant: IOREDIS_6, cut, replication: EXPLICIT_ACKS },
  { variant: NODE_REDIS_6, cut, replication: DEFAULT_ACKS },
  { variant: VALKEY_GLIDE_2, cut, replication: DEFAULT_ACKS },
])

test.each(CASES)(
  'with $variant.name and $replication, a grant is retried if WAIT fails with $cut.answer',
  async ({ variant, cut, replication }) => {
    await using servers = await startReplicas({ replicas: 1 })
    const { primary } = servers
    const [replica] = servers.replicas
    using proxy = await startProxy({ port: primary.port })
    await using one = await openInstance(variant, proxy.port, { ...LONG_TIMEOUT, replication })
    await one.holdfast.lock('warm').using(() => undefined)
    const answers: string[] = []
    proxy.holdReplies(({ request, value }) => {
      if (request?.name === 'WAIT') answers.push(String(value))
      return false
    })
    replica?.pause()
    const makeReplica = (): Promise<unknown> => primary.send('REPLICAOF', '127.0.0.1', String(replica?.port))
    const demoted = cut.demote(primary, proxy, makeReplica)
    let settled = false
    const acquiring = one.holdfast.lock('orders').acquire({ waitTime: 60_000 })
    const over = (): void => {
      settled = true
    }
    acquiring.then(over, over)
    await demoted
    await eventually(async () => settled || (await refusals(primary)) > 1, 'the acquire is retried')
    expect(answers[0]).toContain(cut.answer)
    expect(settled).toBe(false)
    await primary.send('REPLICAOF', 'NO', 'ONE')
    replica?.resume()
    const lease = await acquiring
    expect(await primary.send('HGETALL', 'orders')).toEqual([lease.owner, '1'])
    expect(await lease.release()).toBe('released')
  },
  90_000,
)

test('Holdfast counts the replicas again when it reconnects from a demoted primary to the new primary', async () => {
  await using servers = await startReplicas({ replicas: 1 })
  const { primary } = servers
  const [next = primary] = servers.replicas
  using proxy = await startProxy({ port: primary.port })
  await next.send('REPLICAOF', 'NO', 'ONE')
  await primary.send('REPLICAOF', '127.0.0.1', String(next.port))
  await using one = await openInstance(IOREDIS_6, proxy.port)
  const acquiring = one.holdfast.lock('orders').acquire({ waitTime: 60_000 })
  const isReplicationQuery = ({ argv }: Request): boolean => argv.join(' ') === 'INFO'
  await eventually(() => proxy.count(isReplicationQuery) > 0, 'the old primary is queried for its replicas')
  await waitForReplicas(next, 1)
  // The address stays the same, as with a load balancer or a DNS name.
  proxy.retarget(next.port)
  proxy.cutAll()
  await acquiring
  expect(await commandCount(next, 'wait')).toBeGreaterThan(0)
}, 90_000)

/** Returns the number of READONLY errors that a server has sent. */
async function refusals(server: RedisServer): Promise<number> {
  const stats = String(await server.send('INFO', 'errorstats'))
  return Number(/^errorstat_READONLY:count=(\d+)/m.exec(stats)?.[1] ?? 0)
}

test.each<readonly [what: string, variant: Variant, args: readonly string[]]>([
  ['a user who may not run WAIT', NODE_REDIS_6, []],
  ['a valkey-glide user who may not run WAIT', VALKEY_GLIDE_2, []],
  ['a server without WAIT', IOREDIS_6, ['--rename-command', 'WAIT', '']],
])(
  'given %s, an acquire succeeds with the default settings but fails if `acks` is set explicitly',
  async (_, variant, args) => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0', ...args] })
    await using replica = await startRedis({ args: ['--replicaof', `127.0.0.1 ${String(primary.port)}`] })
    const online = async (): Promise<boolean> =>
      String(await primary.send('INFO', 'replication')).includes('state=online')
    await eventually(online, `the replica on port ${String(replica.port)} is in sync`)
    if (args.length === 0) await primary.send('ACL', 'SETUSER', 'default', '-wait')
    await using lenient = await openInstance(variant, primary.port)
    expect(await (await lenient.holdfast.lock('orders').acquire()).release()).toBe('released')
    await using strict = await openInstance(variant, primary.port, { replication: { acks: 1 } })
    await expect(strict.holdfast.lock('orders').acquire({ waitTime: 60_000 })).rejects.toMatchObject({
      code: 'HOLDFAST_REPLICATION',
      cause: { message: expect.stringMatching(/NOPERM|PermissionDenied|unknown command/i) as unknown },
    })
  },
)
