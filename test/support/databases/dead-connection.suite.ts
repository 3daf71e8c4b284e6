/** What a link that falls silent must not keep closed. */
import { expect, test } from 'vitest'
import { Holdfast } from '../../../src/index.js'
import { eventually } from '../eventually.js'
import { startProxy } from '../proxy.js'
import type { DatabaseServer } from './server.js'

/** Makes a pool of a client library. */
type OpenPool = (url: string) => { readonly pool: object; readonly end: () => unknown }

const UNLOCK_TIMEOUT_MS = 40_000

/** Declares the tests on a database. */
export function deadConnectionTests(start: () => Promise<DatabaseServer>, openPool: OpenPool): void {
  test('a transaction whose link is dead does not keep its locks closed', async () => {
    await using server = await start()
    using proxy = await startProxy({ port: server.port, opaque: true })
    const far = openPool(server.url.replace(String(server.port), String(proxy.port)))
    const near = openPool(server.url)
    const [silent, other] = [far, near].map(({ pool }) => new Holdfast(pool, { commandTimeout: 1_000 }))
    if (silent === undefined || other === undefined) throw new Error('no instances')
    try {
      // The rows are written, and what would end the transaction never arrives.
      const commit = proxy.holdRequests(/COMMIT/)
      const locks = ['first', 'second'].map((name) => silent.lock(name))
      const lost = silent.multiLock(locks).tryAcquire().catch(String)
      await commit.caught()
      proxy.blackHole()
      await lost
      const take = () =>
        other
          .lock('first')
          .tryAcquire()
          .catch(() => null)
      const taken = eventually(async () => (await take()) !== null, 'the lock is free', UNLOCK_TIMEOUT_MS)
      await expect(taken).resolves.toBeUndefined()
    } finally {
      proxy.cutAll()
      await Promise.all([silent.close(), other.close()])
      await Promise.all([far.end(), near.end()])
    }
  })
}
