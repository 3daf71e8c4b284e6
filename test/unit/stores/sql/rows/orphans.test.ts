import { afterEach, expect, test, vi } from 'vitest'
import { FREE, type KeyState } from '../../../../../src/engine/model/state.ts'
import { releaseOrphans } from '../../../../../src/stores/sql/rows/orphans.ts'
import { SnapshotStore } from '../../../../../src/stores/sql/rows/snapshot-store.ts'

const END_MS = 30_000
const DEAD_OWNERS = Array.from({ length: 100 }, (_, i) => `dead:${i}`)

afterEach(() => void vi.restoreAllMocks())

/** Releases the entries of the process `dead`. Each step copies the whole state, so the steps must be few. */
function release(state: KeyState, owners: readonly string[]) {
  const steps = vi.spyOn(SnapshotStore.prototype, 'changeOf')
  const processes = new Map(owners.map((owner) => [owner, owner.split(':')[0] ?? '']))
  const situation = { nowMs: 0, processes: { ownId: 'live', hasEnded: (id: string) => id === 'dead' } }
  return { ...releaseOrphans('job', { ...state, processes }, situation), stepCount: steps.mock.calls.length }
}

test.for([[[]], [['live:1']]])(
  'all readers of an ended process leave in one step, beside %j',
  ([live = []]) => {
    const owners = [...DEAD_OWNERS, ...live]
    const counts = new Map(owners.map((owner) => [owner, 1]))
    const holds = new Map(owners.map((owner) => [`${owner}:rwlock_timeout:1`, END_MS]))
    const value = { kind: 'read-write', mode: 'read', counts } as const
    const { state, wakeUps, stepCount } = release({ ...FREE, value, holds, expiresAtMs: END_MS }, owners)
    const isFree = live.length === 0
    expect(state.value).toEqual(isFree ? undefined : { ...value, counts: new Map([['live:1', 1]]) })
    expect([state.holds?.size ?? 0, wakeUps.length, stepCount]).toEqual([live.length, isFree ? 1 : 0, 1])
  },
)

test('all fair waiters of an ended process leave in one step, which wakes the first live one', () => {
  const owners = [...DEAD_OWNERS, 'live:1', 'dead:last', 'live:2']
  const fair = { owners, deadlines: new Map(owners.map((owner) => [owner, END_MS])) }
  const { state, wakeUps, stepCount } = release({ ...FREE, fair }, owners)
  expect(state.fair?.owners).toEqual(['live:1', 'live:2'])
  expect(state.fair?.deadlines.size).toBe(2)
  expect(wakeUps).toMatchObject([{ wake: { owner: 'live:1' } }])
  expect(stepCount).toBe(1)
})
