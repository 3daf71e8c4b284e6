/** An address moves to a primary with more replicas, while an acquire is on its way. */
import { expect, test } from 'vitest'
import { startProxy } from '../../../support/proxy.ts'
import { startReplicas } from '../../../support/replicas.ts'
import { startRedis } from '../../../support/server.ts'
import { connectForTest } from './connect-with.ts'

test.each([
  { link: 'silent', replica: 'frozen' },
  { link: 'reset', replica: 'frozen' },
  { link: 'silent', replica: 'healthy' },
])(
  'a grant that is resent after a $link link waits for a $replica replica of the new primary',
  async ({ link, replica }) => {
    await using old = await startRedis()
    await using next = await startReplicas({ replicas: 1 })
    using proxy = await startProxy({ port: old.port })
    const isFrozen = replica === 'frozen'
    const options = { commandTimeout: 20_000, replication: { timeout: isFrozen ? 150 : 10_000 } }
    await using holdfast = await connectForTest(proxy.url, options)
    const lock = holdfast.lock('job')
    if (isFrozen) next.replicas[0]?.pause()
    // The second call leaves a fresh count of the replicas, even if the first was slow.
    for (let round = 0; round < 2; round++) await lock.using(() => undefined)
    const gate = proxy.holdRequests((request) => request.connection === 1 && request.name === 'EVALSHA')
    const outcome = lock.tryUsing(() => 'ran').catch((error: unknown) => error)
    await gate.caught()
    proxy.retarget(next.primary.port)
    if (link === 'reset') proxy.cutAll()
    expect(await outcome).toMatchObject(isFrozen ? { code: 'HOLDFAST_REPLICATION' } : { value: 'ran' })
    expect(proxy.count('WAIT')).toBeGreaterThan(0)
    next.replicas[0]?.resume()
  },
)

test('a grant that is resent after its link for WAIT has died needs all replicas of the new primary', async () => {
  await using old = await startReplicas({ replicas: 1 })
  await using next = await startReplicas({ replicas: 2 })
  using proxy = await startProxy({ port: old.primary.port })
  const options = { commandTimeout: 20_000, replication: { acks: 'all', timeout: 1_000 } } as const
  await using holdfast = await connectForTest(proxy.url, options)
  const lock = holdfast.lock('job')
  await lock.using({ waitTime: 20_000 }, () => undefined)
  next.replicas[0]?.pause()
  const waitLink = proxy.requests.filter(({ name }) => name === 'WAIT').at(-1)?.connection
  proxy.holdRequests(({ connection }) => connection === waitLink)
  proxy.retarget(next.primary.port)
  await expect(lock.tryAcquire()).rejects.toMatchObject({ code: 'HOLDFAST_REPLICATION', wanted: 2 })
  next.replicas[0]?.resume()
})
