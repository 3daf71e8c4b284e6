/** Servers that lack the table, restrict the user, become read-only or are killed. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { type DatabaseProfile, openFixture, type DatabaseFixture } from './fixture.ts'

const HOUR_MS = 3_600_000

/** Declares the server failure tests for one database. */
export function serverFaults(profile: DatabaseProfile): void {
  let fixture: DatabaseFixture
  beforeAll(async () => {
    // Keep the default durability settings, because one test kills the server.
    fixture = await openFixture(profile, {})
    for (const statement of profile.createUnprivilegedUser) await fixture.query(statement)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  describe(`on ${profile.name}`, () => {
    test('S25: 12 instances that find the lock table missing at the same time all acquire their locks', async () => {
      const table = 'made_by_twelve'
      const processes = Array.from({ length: 12 }, () => fixture.holdfast({ table }))
      const leases = await Promise.all(processes.map((holdfast, i) => holdfast.lock(`S25-${i}`).acquire()))
      expect(leases.every(({ held }) => held)).toBe(true)
      expect(await fixture.queryNumber(`SELECT count(*) FROM ${table}`)).toBe(12)
    })

    test('S26: the error includes the CREATE TABLE statement if Holdfast may not create the table', async () => {
      const holdfast = fixture.holdfast(
        { table: 'nowhere' },
        fixture.unprivilegedUrl(),
        profile.firstLoginOptions,
      )
      const refusal = holdfast.lock('S26').acquire()
      await expect(refusal).rejects.toThrow(/Create it with:\nCREATE TABLE IF NOT EXISTS .\w+.\..nowhere/)
      const forbidden = fixture.holdfast({ table: 'nowhere', createTable: false })
      await expect(forbidden.lock('S26').acquire()).rejects.toThrow(
        /does not exist\. Create it with:\nCREATE TABLE/,
      )
    })

    test('S27: after a failover, connections to the read-only old primary are replaced', async () => {
      await using next = await openFixture(profile)
      for (const statement of profile.createUnprivilegedUser) await next.query(statement)
      const { cable, url } = await next.cable()
      const lock = next
        .holdfast({ unavailableAfter: 1_000 }, next.unprivilegedUrl(url), profile.firstLoginOptions)
        .lock('S27')
      await (await lock.acquire()).release()
      for (const statement of profile.readOnly) await next.query(statement)
      const refusal = async (): Promise<unknown> => {
        try {
          await (await lock.acquire()).release()
          return undefined
        } catch (error) {
          return (error as { readonly code?: string }).code
        }
      }
      // Existing connections apply the setting after a short delay.
      await eventually(async () => (await refusal()) === 'HOLDFAST_UNAVAILABLE', 'the server is read-only')
      cable.retarget(fixture.server.port)
      const lease = await lock.acquire()
      expect((await fixture.row('S27'))?.doc).toContain(lease.owner)
    })

    test('S29: a lock survives a server crash, and its holder can extend it', async () => {
      const lease = await fixture.holdfast().lock('S29').acquire()
      await fixture.server.kill()
      await fixture.server.start()
      await fixture.reconnect()
      expect(await fixture.holdfast().lock('S29').tryAcquire()).toBeNull()
      await lease.extend(HOUR_MS)
      expect(lease.held).toBe(true)
    })
  })
}
