/** S31: data in the same database are safe from a holder that was overtaken. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Holdfast } from '../../src/index.js'
import { POOLS, type OpenPool } from '../contract/over-database.js'
import { Watched } from '../contract/together.js'
import { layCable } from '../support/databases/cable.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { setTimeout as sleep } from 'node:timers/promises'

/** A connection of the user's, on which transactions run. */
export interface UsersConnection {
  run(text: string): Promise<unknown>
  end(): Promise<unknown>
}

interface Terms {
  readonly pool: keyof typeof POOLS
  readonly connect: (url: string) => Promise<UsersConnection>
}

export function confirmSuite(start: () => Promise<DatabaseServer>, { pool, connect }: Terms): void {
  describe('lease.confirm', () => {
    let server: DatabaseServer
    let user: UsersConnection
    const opened: { readonly holdfast: Holdfast; readonly end: () => unknown }[] = []
    const open: OpenPool = POOLS[pool]
    const holdfastOf = (): Holdfast => {
      const { pool: settings, end } = open(server.url)
      const holdfast = new Holdfast(settings)
      opened.push({ holdfast, end })
      return holdfast
    }
    beforeAll(async () => {
      server = await start()
      user = await connect(server.url)
    })
    afterAll(async () => {
      await user.end()
      for (const { holdfast, end } of opened) {
        await holdfast.close({ drain: 0 })
        await end()
      }
      await server.stop()
    })

    test('keeps the lock closed until the transaction ends, also when the lease has run out', async () => {
      const lease = await holdfastOf().lock('a').acquire({ leaseTime: 600 })
      await user.run('BEGIN')
      await lease.confirm((text) => user.run(text) as Promise<unknown[]>)
      const next = new Watched(holdfastOf().lock('a').acquire())
      await sleep(1_200)
      expect(lease.held).toBe(false)
      expect(next.state).toBe('pending')
      await user.run('COMMIT')
      expect((await next.promise).held).toBe(true)
    })

    test.each(['lock', 'fencedLock', 'fairLock', 'mutex'] as const)(
      'leaves a %s busy for whoever tries it while the transaction is open',
      async (type) => {
        const lease = await holdfastOf()[type](type).acquire()
        await user.run('BEGIN')
        await lease.confirm((text) => user.run(text) as Promise<unknown[]>)
        const trying = holdfastOf()[type](type).tryAcquire()
        expect(await trying.finally(() => user.run('COMMIT'))).toBeNull()
        expect(await lease.release()).toBe('released')
      },
    )

    test('understands libraries that parse every text which looks like JSON', async () => {
      const lease = await holdfastOf().lock('parsed').acquire()
      await user.run('BEGIN')
      const parsing = async (text: string): Promise<unknown[]> => parsed(await user.run(text)) as unknown[]
      await lease.confirm(parsing)
      await user.run('COMMIT')
      expect(await lease.release()).toBe('released')
    })

    test('keeps callers of the same process out, too: the lock is not handed on inside of it', async () => {
      const lock = holdfastOf().lock('b')
      // Only in the first milliseconds after the grant it would be: a busy machine needs several tries.
      for (let tries = 1; tries <= 8; tries++) {
        await user.run('BEGIN')
        const first = lock.acquire()
        const next = new Watched(lock.acquire())
        const lease = await first
        await lease.confirm((text) => user.run(text) as Promise<unknown[]>)
        const released = lease.release()
        await sleep(50)
        expect(next.state).toBe('pending')
        await user.run('COMMIT')
        expect(await released).toBe('released')
        await (await next.promise).release()
      }
    })

    test('refuses a holder that was overtaken and does not know it yet', async () => {
      const lease = await holdfastOf().lock('c').acquire()
      const other = holdfastOf().lock('c')
      await other.forceRelease()
      await other.acquire()
      expect(lease.held).toBe(true)
      await user.run('BEGIN')
      const confirming = lease.confirm((text) => user.run(text) as Promise<unknown[]>)
      await expect(confirming).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      await user.run('ROLLBACK')
      expect(lease.held).toBe(false)
    })

    test('refuses to prove anything outside of a transaction', async () => {
      const lease = await holdfastOf().lock('d').acquire()
      const confirming = lease.confirm((text) => user.run(text) as Promise<unknown[]>)
      await expect(confirming).rejects.toThrow(/here no transaction is open/)
      await lease.release()
    })

    test('does not take a lease for lost that another table does not know', async () => {
      const lease = await holdfastOf().lock('e').acquire()
      const elsewhere = () => Promise.resolve([])
      await expect(lease.confirm(elsewhere)).rejects.toThrow(/on the database that has the locks/)
      expect(lease.held).toBe(true)
      expect(await lease.release()).toBe('released')
    })

    test('says that the database does not answer as other calls do', async () => {
      using cable = await layCable(server.port)
      const { pool, end } = open(server.url.replace(String(server.port), String(cable.port)))
      const holdfast = new Holdfast(pool, { commandTimeout: 300 })
      opened.push({ holdfast, end })
      const lease = await holdfast.lock('f').acquire()
      cable.holdRequest(/SKIP LOCKED/)
      await user.run('BEGIN')
      const confirming = lease.confirm((text) => user.run(text) as Promise<unknown[]>)
      await expect(confirming).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', lock: 'f' })
      await user.run('ROLLBACK')
      expect(await lease.release()).toBe('released')
    })
  })
}

function parsed(value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith('{') ? (JSON.parse(value) as unknown) : value
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(parsed)
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, parsed(one)]))
}
