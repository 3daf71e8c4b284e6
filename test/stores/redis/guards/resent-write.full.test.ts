/** After a `StaleTokenError`, callers redo their work, so it must mean that nothing was written. */
import { runInNewContext } from 'node:vm'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { createHoldfast, RedisGuard, type GuardedValue } from '../../../../src/index.ts'
import { startCluster } from '../../../support/cluster.ts'
import { readPage } from '../../../support/manual.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'
import { CLUSTER_CLIENTS } from '../cluster/clients.ts'

const STALE = { code: 'HOLDFAST_STALE_TOKEN' }
const UNKNOWN = { code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' }

function guardOn(client: object, destroy: () => void): RedisGuard {
  const guard = new RedisGuard(client, { commandTimeout: 20_000 })
  onTestFinished(() => guard.close().then(destroy))
  return guard
}

function valueAt(url: string, key = 'balance'): GuardedValue {
  const client = new Redis(url).on('error', () => undefined)
  return guardOn(client, () => client.disconnect()).value(key)
}

test.for([
  ['write', UNKNOWN, 'new'],
  ['remove', UNKNOWN, null],
  ['read', STALE, 'old'],
] as const)('%s() rejects with %o if only its resent copy is refused', async ([method, error, stored]) => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  const value = valueAt(proxy.url)
  await value.write(1, 'old')
  let replies = 0
  const gate = proxy.holdReplies(() => ++replies === 1)
  const outcome = value[method](1, 'new').catch((reason: unknown) => reason)
  await gate.caught()
  expect(await valueAt(server.url).read(2)).toBe(stored)
  proxy.cutAll()
  expect(await outcome).toMatchObject(error)
  await expect(value.write(1, 'later')).rejects.toMatchObject(STALE)
  await expect(valueAt(server.url).write(1, 'first')).rejects.toMatchObject(STALE)
})

test.for([
  ['reply', 'holdReplies'],
  ['request', 'holdRequests'],
] as const)("the manual's deposit counts once if it is retried after a lost %s", async ([, hold]) => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  await using holdfast = createHoldfast(server.url)
  const code = readPage('docs/reference/tokens.md').block('function deposit')
  function depositAt(url: string) {
    const redis = new Redis(url).on('error', () => undefined)
    onTestFinished(() => redis.disconnect())
    const scope = { RedisGuard, redis, holdfast }
    return runInNewContext(`${code}; deposit`, scope) as (id: string, amount: number) => Promise<void>
  }
  const deposit = depositAt(proxy.url)
  await deposit('earlier', 100)
  let commands = 0
  const gate = proxy[hold](() => ++commands === 2) // the write, which follows the read
  const outcome = deposit('retried', 10).catch((reason: unknown) => reason)
  await gate.caught()
  const lock = holdfast.fencedLock('lock:account:42')
  await lock.forceRelease()
  await depositAt(server.url)('newer', 1)
  proxy.cutAll()
  expect(await outcome).toMatchObject(UNKNOWN)
  await deposit('retried', 10)
  const stored = await lock.using(({ token }) => valueAt(server.url, 'account:42').read(token))
  expect(JSON.parse(String(stored))).toMatchObject({ balance: 111 })
})

test("a stale write is reported as stale if it opens the connection to a cluster's node", async () => {
  await using cluster = await startCluster({ primaries: 2, replicas: 0 })
  for (const [name, connect] of Object.entries(CLUSTER_CLIENTS)) {
    const open = () => connect(cluster.port).then((client) => guardOn(client.raw, () => client.destroy()))
    const [newer, older] = [await open(), await open()]
    // These keys are on different nodes.
    for (const key of ['a', 'b']) {
      await newer.value(key).read(2)
      await expect.soft(older.value(key).write(1, 'late'), name).rejects.toMatchObject(STALE)
    }
  }
})
