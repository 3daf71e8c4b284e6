/** Checks that a silently dropped connection does not leave rows locked. */
import { expect, test } from 'vitest'
import { Holdfast } from '../../../src/index.js'
import { eventually } from '../eventually.js'
import { startProxy } from '../proxy.js'
import type { DatabaseServer } from './server.js'

/** Opens a connection pool with some client library. */
type OpenPool = (url: string) => { readonly pool: object; readonly end: () => unknown }

const UNLOCK_TIMEOUT_MS = 40_000

/** Declares the tests for one database. */
export function deadConnectionTests(start: () => Promise<DatabaseServer>, openPool: OpenPool): void {
  test('a transaction on a dead connection does not block its locks forever', async () => {
    await using server = await start()
    using proxy = await startProxy({ port: server.port, opaque: true })
    const far = openPool(server.url.replace(String(server.port), String(proxy.port)))
    const near = openPool(server.url)
    const [silent, other] = [far, near].map(({ pool }) => new Holdfast(pool, { commandTimeout: 1_000 }))
    if (silent === undefined || other === undefined) throw new Error('no instances')
    try {
      // The rows are written, but the COMMIT never reaches the server.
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
