/** The releases do not know the key or row of a lock's queue. They must neither show it nor fail on it. */
import { describe, expect, test } from 'vitest'
import { RELEASES } from '../../../../tools/test/release.mjs'
import { POSTGRES } from '../../../faults/databases/fixture.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { queueInKey, queueInRow, queueUp } from '../../../support/fleet.js'
import { CURRENT, libraryOf } from '../libraries.js'
import { RedisStore, ServerStore, type Store } from '../stores.js'

/** The releases that have `locks()` and both stores. */
const COMMITS = RELEASES.slice(RELEASES.indexOf('c80bc81'))

type ReadQueueOf = (type: 'lock' | 'mutex', storedName: string) => Promise<readonly string[] | undefined>

function declareTests(store: Store, readQueue: ReadQueueOf): void {
  test.each(COMMITS)("%s lists only the locks, and its doctor's findings do not change", async (commit) => {
    const release = await store.holdfast(await libraryOf(commit))
    const fleet = [await store.holdfast(CURRENT), await store.holdfast(CURRENT)]
    const findings = async () => (await release.doctor()).findings.map(({ code }) => code)
    for (const type of ['lock', 'mutex'] as const) {
      await release[type](type).using(() => undefined)
      const before = await findings()
      const locks = fleet.map((holdfast) => holdfast[type](type))
      const { serve } = await queueUp(locks, () => readQueue(type, `app:${type}:mapped`))
      const listed = []
      for await (const lock of release.locks()) listed.push(lock.type)
      expect(listed).toEqual([type])
      expect(await findings()).toEqual(before)
      await serve()
    }
  })
}

describe('beside a queue on Redis', () => {
  const store = new RedisStore()
  declareTests(store, (type, name) => queueInKey(store.server(), type, name))
})

describe('beside a queue on PostgreSQL', () => {
  const store = new ServerStore('postgres', () => startPostgres({ fast: true, trust: true }))
  declareTests(store, async (_, name) => {
    const connection = await POSTGRES.openConnection(store.url)
    return queueInRow(connection, name).finally(() => connection.end())
  })
})
