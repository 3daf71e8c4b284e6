/** The older releases do not know the key or row of a lock's waitlist. They must neither show it nor fail on it. */
import { describe, expect, test } from 'vitest'
import { startPostgres } from '../../../support/databases/postgres.js'
import { queueUp } from '../../../support/fleet.js'
import { CURRENT, libraryOf } from '../libraries.js'
import { RedisStore, ServerStore, type Store } from '../stores.js'

/** The releases that have `locks()` and both stores. */
const COMMITS = ['c80bc81', '6cf754c3', 'e1316e93', 'fdbc0f2f']
// Compiling a release can take longer than a test may on a busy machine.
await Promise.all(COMMITS.map(libraryOf))

function declareTests(store: Store): void {
  test.each(COMMITS)("%s lists only the locks, and its doctor's findings do not change", async (commit) => {
    const release = await store.holdfast(await libraryOf(commit))
    const fleet = [await store.holdfast(CURRENT), await store.holdfast(CURRENT)]
    const findings = async () => (await release.doctor()).findings.map(({ code }) => code)
    for (const type of ['lock', 'mutex'] as const) {
      await release[type](type).using(() => undefined)
      const before = await findings()
      const locks = fleet.map((holdfast) => holdfast[type](type))
      const { serve } = await queueUp(locks, () => store.readWaitlist(type, type))
      const listed = []
      for await (const lock of release.locks()) listed.push(lock.type)
      expect(listed).toEqual([type])
      expect(await findings()).toEqual(before)
      await serve()
    }
  })
}

describe('beside a waitlist on Redis', () => {
  declareTests(new RedisStore())
})

describe('beside a waitlist on PostgreSQL', () => {
  declareTests(new ServerStore('postgres', () => startPostgres({ fast: true })))
})
