/** A primary that is demoted while a grant waits for its replica: what it says then is no confirmation. */
import { expect, test } from 'vitest'
import type { ReplicationOptions } from 'holdfast'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2, type Variant } from '../clients/variants.js'
import { openInstance } from '../doctor/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { startProxy, type Proxy } from '../../../support/proxy.js'
import type { Request } from '../../../support/proxy-rules.js'
import { waitForReplicas, startReplicas } from '../../../support/replicas.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { countOf } from './stage.js'

/** WAIT is under way, or about to arrive, for as long as a busy machine needs to demote the primary. */
const PATIENT = { commandTimeout: 25_000 } as const
const TIMEOUT = 20_000

interface Cut {
  /** What the demoted primary answers. */
  readonly answer: string
  /** Demotes it so that it answers this. */
  readonly demote: (primary: RedisServer, proxy: Proxy, become: () => Promise<unknown>) => Promise<unknown>
}

const CUTS: readonly Cut[] = [
  {
    answer: 'UNBLOCKED',
    demote: async (primary, _, become) => {
      const waits = async (): Promise<boolean> =>
        String(await primary.send('INFO', 'clients')).includes('blocked_clients:1')
      await eventually(waits, 'a WAIT under way')
      await become()
    },
  },
  {
    answer: 'WAIT cannot be used with replica instances',
    demote: async (primary, proxy, become) => {
      const gate = proxy.holdRequests('WAIT')
      await eventually(async () => (await primary.send('EXISTS', 'orders')) === 1, 'a grant')
      await gate.caught()
      await become()
      gate.release()
    },
  },
]

const BY_DEFAULT: ReplicationOptions = { timeout: TIMEOUT }
const ASKED_FOR: ReplicationOptions = { acks: 1, timeout: TIMEOUT }

const CASES = CUTS.flatMap((cut) => [
  { variant: IOREDIS_6, cut, replication: BY_DEFAULT },
  { variant: IOREDIS_6, cut, replication: ASKED_FOR },
  { variant: NODE_REDIS_6, cut, replication: BY_DEFAULT },
  { variant: VALKEY_GLIDE_2, cut, replication: BY_DEFAULT },
])

test.each(CASES)(
  'over $variant.name, $cut.answer is no confirmation with $replication: the grant is tried again',
  async ({ variant, cut, replication }) => {
    await using servers = await startReplicas({ replicas: 1 })
    const { primary } = servers
    const [replica] = servers.replicas
    using proxy = await startProxy({ port: primary.port })
    await using one = await openInstance(variant, proxy.port, { ...PATIENT, replication })
    await one.holdfast.lock('warm').using(() => undefined)
    const answers: string[] = []
    proxy.holdReplies(({ request, value }) => {
      if (request?.name === 'WAIT') answers.push(String(value))
      return false
    })
    replica?.pause()
    const become = (): Promise<unknown> => primary.send('REPLICAOF', '127.0.0.1', String(replica?.port))
    const demoted = cut.demote(primary, proxy, become)
    let settled = false
    const acquiring = one.holdfast.lock('orders').acquire({ waitTime: 60_000 })
    const over = (): void => {
      settled = true
    }
    acquiring.then(over, over)
    await demoted
    await eventually(async () => settled || (await refusals(primary)) > 1, 'it is tried again')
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

test('how many replicas a demoted primary has says nothing of the one that takes its place', async () => {
  await using servers = await startReplicas({ replicas: 1 })
  const { primary } = servers
  const [next = primary] = servers.replicas
  using proxy = await startProxy({ port: primary.port })
  await next.send('REPLICAOF', 'NO', 'ONE')
  await primary.send('REPLICAOF', '127.0.0.1', String(next.port))
  await using one = await openInstance(IOREDIS_6, proxy.port)
  const acquiring = one.holdfast.lock('orders').acquire({ waitTime: 60_000 })
  const asks = ({ argv }: Request): boolean => argv[1] === 'replication'
  await eventually(() => proxy.count(asks) > 0, 'the old one is asked for its replicas')
  await waitForReplicas(next, 1)
  // The same address, as behind a balancer or a name.
  proxy.retarget(next.port)
  proxy.cutAll()
  await acquiring
  expect(await countOf(next, 'wait')).toBeGreaterThan(0)
}, 90_000)

/** How often a demoted primary has refused to write. */
async function refusals(server: RedisServer): Promise<number> {
  const stats = String(await server.send('INFO', 'errorstats'))
  return Number(/^errorstat_READONLY:count=(\d+)/m.exec(stats)?.[1] ?? 0)
}

test.each<readonly [what: string, variant: Variant, args: readonly string[]]>([
  ['a user who may not WAIT', NODE_REDIS_6, []],
  ['a user who may not WAIT, over valkey-glide,', VALKEY_GLIDE_2, []],
  ['a server without WAIT', IOREDIS_6, ['--rename-command', 'WAIT', '']],
])('%s: nobody is waited for, and nothing granted if replicas were asked for', async (_, variant, args) => {
  await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0', ...args] })
  await using replica = await startRedis({ args: ['--replicaof', `127.0.0.1 ${String(primary.port)}`] })
  const online = async (): Promise<boolean> =>
    String(await primary.send('INFO', 'replication')).includes('state=online')
  await eventually(online, `a replica at ${String(replica.port)} in step`)
  if (args.length === 0) await primary.send('ACL', 'SETUSER', 'default', '-wait')
  await using soft = await openInstance(variant, primary.port)
  expect(await (await soft.holdfast.lock('orders').acquire()).release()).toBe('released')
  await using hard = await openInstance(variant, primary.port, { replication: { acks: 1 } })
  await expect(hard.holdfast.lock('orders').acquire({ waitTime: 60_000 })).rejects.toMatchObject({
    code: 'HOLDFAST_REPLICATION',
    cause: { message: expect.stringMatching(/NOPERM|PermissionDenied|unknown command/i) as unknown },
  })
})
