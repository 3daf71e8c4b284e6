/** An address moves from a primary without replicas to one with a replica, while an acquire is on its way. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import '../../../support/glide.js'
import { startProxy } from '../../../support/proxy.js'
import { startReplicas } from '../../../support/replicas.js'
import { startRedis } from '../../../support/server.js'
import { connectWith, GLIDE } from './connect-with.js'

test.each([
  { library: 'ioredis', link: 'silent', idleMs: 0, replica: 'frozen' },
  { library: 'ioredis', link: 'reset', idleMs: 0, replica: 'frozen' },
  { library: 'redis', link: 'silent', idleMs: 1_100, replica: 'frozen' },
  { library: GLIDE, link: 'silent', idleMs: 0, replica: 'healthy' },
])(
  'a grant that $library resends after a $link link waits for a $replica replica of the new primary',
  async ({ library, link, idleMs, replica }) => {
    await using old = await startRedis()
    await using next = await startReplicas({ replicas: 1 })
    using proxy = await startProxy({ port: old.port })
    const isFrozen = replica === 'frozen'
    const options = { commandTimeout: 20_000, replication: { timeout: isFrozen ? 150 : 10_000 } }
    await using holdfast = await connectWith(library, proxy.url, options)
    const lock = holdfast.lock('job')
    if (isFrozen) next.replicas[0]?.pause()
    await lock.using(() => undefined)
    // After a second, the replicas are counted again beside the acquire.
    await sleep(idleMs)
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
