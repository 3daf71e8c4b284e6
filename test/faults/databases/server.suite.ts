/** Servers that lack the table, restrict the user, become read-only or are killed. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { type Brand, openScene, type Scene } from './fixture.js'

const HOUR_MS = 3_600_000

/** Declares the server failure tests for one database. */
export function serverFaults(brand: Brand): void {
  let scene: Scene
  beforeAll(async () => {
    // Keep the default durability settings, because one test kills the server.
    scene = await openScene(brand, {})
    for (const statement of brand.plainUser) await scene.query(statement)
  })
  afterAll(() => scene[Symbol.asyncDispose]())

  describe(`on ${brand.name}`, () => {
    test('S25: 12 instances that find the table missing at the same time all acquire their locks', async () => {
      const table = 'made_by_twelve'
      const processes = Array.from({ length: 12 }, () => scene.holdfast({ table }))
      const leases = await Promise.all(processes.map((holdfast, i) => holdfast.lock(`S25-${i}`).acquire()))
      expect(leases.every(({ held }) => held)).toBe(true)
      expect(await scene.number(`SELECT count(*) FROM ${table}`)).toBe(12)
    })

    test('S26: the error includes the CREATE TABLE statement if Holdfast may not create the table', async () => {
      const holdfast = scene.holdfast({ table: 'nowhere' }, scene.plain(), brand.firstLogin)
      const refusal = holdfast.lock('S26').acquire()
      await expect(refusal).rejects.toThrow(/Create it with:\nCREATE TABLE IF NOT EXISTS .\w+.\..nowhere/)
      const forbidden = scene.holdfast({ table: 'nowhere', createTable: false })
      await expect(forbidden.lock('S26').acquire()).rejects.toThrow(
        /does not exist\. Create it with:\nCREATE TABLE/,
      )
    })

    test('S27: after a failover, connections to the read-only old primary are replaced', async () => {
      await using next = await openScene(brand)
      for (const statement of brand.plainUser) await next.query(statement)
      const { cable, url } = await next.cable()
      const lock = next.holdfast({ unavailableAfter: 1_000 }, next.plain(url), brand.firstLogin).lock('S27')
      await (await lock.acquire()).release()
      for (const statement of brand.readOnly) await next.query(statement)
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
      cable.retarget(scene.server.port)
      const lease = await lock.acquire()
      expect((await scene.row('S27'))?.doc).toContain(lease.owner)
    })

    test('S29: a lock survives a server crash, and its holder can extend it', async () => {
      const lease = await scene.holdfast().lock('S29').acquire()
      await scene.server.kill()
      await scene.server.start()
      await scene.reconnect()
      expect(await scene.holdfast().lock('S29').tryAcquire()).toBeNull()
      await lease.extend(HOUR_MS)
      expect(lease.held).toBe(true)
    })
  })
}
