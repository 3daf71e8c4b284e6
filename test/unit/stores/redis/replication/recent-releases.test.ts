import { expect, test } from 'vitest'
import type { Operation } from '../../../../../src/engine/operations.js'
import { RecentReleases } from '../../../../../src/stores/redis/replication/recent-releases.js'
import { ManualClock } from '../../../../../src/util/clock.js'

function setUp() {
  const clock = new ManualClock()
  const repeats: Operation[] = []
  const releases = new RecentReleases(clock, (operation) => Promise.resolve(repeats.push(operation)))
  const release = (owner: string, keepMs = 0) =>
    releases.record({ op: 'lock.release', name: 'job', owner, keepMs, tombstoneMs: 0 }, Promise.resolve())
  return { clock, repeats, releases, release }
}

test('only the latest 1,000 releases are repeated', async () => {
  const { clock, repeats, releases, release } = setUp()
  for (let i = 0; i < 1_005; i++) release(`owner:${i}`)
  await clock.advance(0)
  releases.repeat()
  expect(repeats).toHaveLength(1_000)
  expect(repeats[0]).toMatchObject({ owner: 'owner:5' })
})

test('a repeated release keeps only the rest of its minHold, and none is repeated after a minute', async () => {
  const { clock, repeats, releases, release } = setUp()
  release('old')
  await clock.advance(55_000)
  release('long', 10_000)
  release('short', 1_000)
  await clock.advance(6_000)
  releases.repeat()
  expect(repeats).toMatchObject([
    { owner: 'long', keepMs: 4_000 },
    { owner: 'short', keepMs: 0 },
  ])
})
