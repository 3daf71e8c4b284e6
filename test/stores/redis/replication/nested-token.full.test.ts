/** A token that no replica has received would be issued again after a failover. */
import { expect, test } from 'vitest'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2 } from '../clients/variants.ts'
import { connectInstance, commandCount, startReplicated } from './fixture.ts'

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'with $name and `renewals: false`, a nested acquire waits for replicas only if it is issued a fencing token',
  async (variant) => {
    await using servers = await startReplicated()
    await using one = await connectInstance(variant, servers, {
      commandTimeout: 25_000,
      replication: { acks: 2, timeout: 20_000, renewals: false },
    })
    const [plain, fenced] = [one.holdfast.lock('plain'), one.holdfast.fencedLock('fenced')]
    const [outerPlain, outerFenced] = [await plain.acquire(), await fenced.acquire()]
    const { token } = outerFenced
    const waits = await commandCount(servers.primary, 'wait')
    await plain.acquire({ within: outerPlain })
    expect(await commandCount(servers.primary, 'wait')).toBe(waits)
    expect((await fenced.acquire({ within: outerFenced })).token).toBeGreaterThan(token)
    expect(await commandCount(servers.primary, 'wait')).toBeGreaterThan(waits)
  },
)

test('counter tokens still increase after a failover that lost a nested acquire', async () => {
  await using servers = await startReplicated()
  await using one = await connectInstance(IOREDIS_6, servers, {
    replication: { acks: 2 },
    fencingTokens: 'counter',
  })
  const lock = one.holdfast.fencedLock('orders')
  const outer = await lock.acquire({ waitTime: 20_000 })
  for (const replica of servers.replicas) await replica.send('REPLICAOF', 'NO', 'ONE')
  const nested = await lock.acquire({ within: outer })

  await using other = await connectInstance(
    IOREDIS_6,
    { ...servers, primary: servers.replicas[0] },
    { fencingTokens: 'counter' },
  )
  const next = other.holdfast.fencedLock('orders')
  await next.forceRelease()
  expect((await next.acquire()).token).toBeGreaterThan(nested.token)

  await nested.release()
  expect(await outer.release()).toBe('released')
  expect(await servers.primary.send('EXISTS', 'orders')).toBe(0)
})
