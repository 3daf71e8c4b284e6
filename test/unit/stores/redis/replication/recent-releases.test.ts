import { expect, test } from 'vitest'
import type { Operation } from '../../../../../src/engine/operations.ts'
import { RecentReleases } from '../../../../../src/stores/redis/replication/recent-releases.ts'
import { ManualClock } from '../../../../../src/util/clock.ts'

const released = () => Promise.resolve({ outcome: 'released' })

function setUp() {
  const clock = new ManualClock()
  const repeats: Operation[] = []
  const releases = new RecentReleases(clock, (operation) => Promise.resolve(repeats.push(operation)))
  const release = (owner: string, keepMs = 0) =>
    void releases.send({ op: 'lock.release', name: 'job', owner, keepMs, tombstoneMs: 0 }, released)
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

test('a large multi-lock counts as many releases', async () => {
  const { clock, repeats, releases } = setUp()
  const names = Array.from({ length: 1_000 }, (_, i) => String(i))
  for (let i = 0; i < 100; i++)
    void releases.send({ op: 'multi.release', names, owner: String(i), tombstoneMs: 0 }, released)
  await clock.advance(0)
  releases.repeat()
  expect(repeats).toHaveLength(25)
})

test('a release is forgotten after a minute', async () => {
  const { clock, releases, release } = setUp()
  const acquire = { op: 'lock.acquire', name: 'job', owner: 'old', count: 1, leaseMs: 1 } as const
  release('old')
  expect(releases.couldFree(acquire)).toBe(true)
  await clock.advance(60_001)
  release('new')
  expect(releases.couldFree(acquire)).toBe(false)
})

test('a release by id is repeated for each of its permits, unless it was refused', async () => {
  const { repeats, releases } = setUp()
  const byIds = (id: string) => ({ op: 'permits.releaseByIds', name: 'pool', ids: [id], all: true }) as const
  await releases.send(byIds('freed'), released)
  await releases.send(byIds('kept'), () => Promise.resolve({ outcome: 'none' }))
  releases.repeat()
  expect(repeats).toEqual([{ ...byIds('freed'), all: false }])
})

test('a release that is unanswered at a reconnection is repeated after its answer', async () => {
  const { clock, repeats, releases, release } = setUp()
  release('late')
  releases.repeat()
  expect(repeats).toEqual([])
  await clock.advance(0)
  expect(repeats).toMatchObject([{ owner: 'late' }])
})
