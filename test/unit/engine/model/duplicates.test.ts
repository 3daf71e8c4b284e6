/** Commands that reach the lock models twice, or after their owner has been released. */
import { expect, it } from 'vitest'
import * as lock from '../../../../src/engine/model/lock.ts'
import * as readWrite from '../../../../src/engine/model/read-write.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'

const name = 'orders'
const A = 'client:1'
const B = 'client:2'
const acquire = { name, owner: A, count: 1, leaseMs: 5_000 }
const release = { name, owner: A, keepMs: 0, tombstoneMs: 0 }
const handOff = { op: 'lock.pass', name, owner: A, nextOwner: B, leaseMs: 5_000 } as const

const locked = lock.acquire(FREE, { op: 'lock.acquire', ...acquire }, 0).state
const read = (state: KeyState, count = 1) =>
  readWrite.readAcquire(state, { op: 'read.acquire', ...acquire, writer: '', count }, 0)
const write = (state: KeyState, count = 1) =>
  readWrite.writeAcquire(state, { op: 'write.acquire', ...acquire, count }, 0)

it('a repeated hand-off command is granted again and leaves the lock with the new owner', () => {
  const passed = lock.pass(locked, handOff, 0).state
  const duplicate = lock.pass(passed, handOff, 1_000)
  expect(duplicate.reply).toEqual({ outcome: 'granted' })
  expect(duplicate.state).toEqual({ ...passed, expiresAtMs: 6_000 })
})

it('a hand-off leaves the lock with its current holder when the new owner id has a tombstone', () => {
  const undone = lock.release(
    locked,
    { op: 'lock.release', ...release, owner: B, tombstoneMs: 1_000 },
    0,
  ).state
  const late = lock.pass(undone, handOff, 0)
  expect(late.reply).toEqual({ outcome: 'dead' })
  expect(late.state).toEqual(undone)
})

it('a request for a read lock is refused when it arrives after the command that cancels it', () => {
  const undone = readWrite.readRelease(FREE, { op: 'read.release', ...release, tombstoneMs: 1_000 }, 0).state
  expect(read(undone).reply).toEqual({ outcome: 'dead' })
  expect(read(undone).state.value).toBeUndefined()
})

it("a delayed duplicate of a reader's first acquire does not lower its hold count", () => {
  const nested = read(read(FREE).state, 2).state
  expect(read(nested).reply).toEqual({ outcome: 'granted' })
  expect(read(nested).state).toEqual(nested)
})

it("a delayed duplicate of a writer's first acquire does not lower its hold count", () => {
  const nested = write(write(FREE).state, 2).state
  expect(write(nested).reply).toEqual({ outcome: 'granted' })
  expect(write(nested).state).toEqual(nested)
})

it.each([
  ['read', read, readWrite.readRelease],
  ['write', write, readWrite.writeRelease],
] as const)(
  'a repeated release of a %s lock with minHold neither ends nor extends the minimum hold time',
  (side, take, end) => {
    const operation = { op: `${side}.release`, ...release, keepMs: 2_000 }
    const kept = end(take(FREE).state, operation, 0).state
    expect(kept.expiresAtMs).toBe(2_000)
    const duplicate = end(kept, operation, 1_000)
    expect(duplicate.reply).toEqual({ outcome: 'released' })
    expect(duplicate.state).toEqual(kept)
  },
)
