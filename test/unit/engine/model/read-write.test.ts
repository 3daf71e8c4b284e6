import { describe, expect, test } from 'vitest'
import * as model from '../../../../src/engine/model/read-write.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'
import type { ReadAcquire, ReleaseRequest, WriteAcquire } from '../../../../src/engine/operations.ts'

const A = 'client:1'
const B = 'client:2'
const name = 'catalogue'
const ALL = { hint: 'all' }

const read = (state: KeyState, overrides: Partial<ReadAcquire> = {}, nowMs = 0) =>
  model.readAcquire(
    state,
    { op: 'read.acquire', name, owner: A, writer: '', count: 1, leaseMs: 5_000, ...overrides },
    nowMs,
  )
const write = (state: KeyState, overrides: Partial<WriteAcquire> = {}, nowMs = 0) =>
  model.writeAcquire(
    state,
    { op: 'write.acquire', name, owner: A, count: 1, leaseMs: 5_000, ...overrides },
    nowMs,
  )
const releaseRead = (state: KeyState, overrides: Partial<ReleaseRequest<'read.release'>> = {}, nowMs = 0) =>
  model.readRelease(
    state,
    { op: 'read.release', name, owner: A, keepMs: 0, tombstoneMs: 0, ...overrides },
    nowMs,
  )
const releaseWrite = (state: KeyState, overrides: Partial<ReleaseRequest<'write.release'>> = {}, nowMs = 0) =>
  model.writeRelease(
    state,
    { op: 'write.release', name, owner: A, keepMs: 0, tombstoneMs: 0, ...overrides },
    nowMs,
  )
const fields = ({ value }: KeyState) =>
  value?.kind === 'read-write' ? { mode: value.mode, ...Object.fromEntries(value.counts) } : undefined

const bothRead = read(read(FREE).state, { owner: B, leaseMs: 9_000 }).state
const written = write(FREE, { leaseMs: 20_000 }).state
const writtenAndRead = read(written, { writer: A }).state

describe('readers in the read/write lock model', () => {
  test('share the lock, and each reader has its own key that tracks its lease', () => {
    expect(fields(bothRead)).toEqual({ mode: 'read', [A]: 1, [B]: 1 })
    expect(bothRead.expiresAtMs).toBe(9_000)
    expect([...(bothRead.holds ?? [])]).toEqual([
      [`${A}:rwlock_timeout:1`, 5_000],
      [`${B}:rwlock_timeout:1`, 9_000],
    ])
    expect(write(bothRead, { owner: 'client:3' }).reply).toEqual({
      outcome: 'busy',
      ttlMs: 9_000,
      holder: A,
      readers: 2,
    })
  })

  test("reduce the lock's TTL to the longest remaining lease when they release", () => {
    const left = releaseRead(bothRead, { owner: B })
    expect(left.state.expiresAtMs).toBe(5_000)
    expect(left.wake).toBe(false)
    const free = releaseRead(left.state)
    expect([free.state.value, free.state.holds?.size, free.wake]).toEqual([undefined, 0, true])
  })

  test("wake a waiter when releasing a read lock shortens the lock's TTL to under 5 s", () => {
    expect(releaseRead(bothRead, { owner: B }, 1).wake).toBe(true)
    expect(model.readForce(bothRead, { op: 'read.force', name, owners: [B] }, 1).wake).toBe(true)
    expect(releaseRead(bothRead, { owner: A }, 4_500).wake).toBe(false)
  })

  test('lose the lock when their own lease expires, even while other readers still hold it', () => {
    expect(read(bothRead, { count: 2 }, 5_000).reply).toEqual({ outcome: 'lost' })
    expect(model.readRenew(bothRead, { owner: A, ttlMs: 5_000 }, 5_000).reply).toBe('taken')
    expect(releaseRead(bothRead, {}, 5_000).reply).toEqual({ outcome: 'taken' })
    expect(releaseRead(bothRead, { owner: B }, 6_000).state.value).toBeUndefined()
    expect(model.readInspect(bothRead, { op: 'read.inspect', name }, 5_000).reply).toMatchObject({
      holders: new Map([
        [A, 0],
        [B, 1],
      ]),
    })
  })

  test('renew only their own hold, and never shorten it', () => {
    const { state } = model.readRenew(bothRead, { owner: A, ttlMs: 30_000 }, 1_000)
    expect([...(state.holds?.values() ?? [])]).toEqual([31_000, 9_000])
    expect(model.readRenew(state, { owner: B, ttlMs: 1 }, 1_000).state).toEqual(state)
  })
})

describe('a writer in the read/write lock model', () => {
  test('excludes all readers except those nested in its own write', () => {
    expect(read(written, { owner: B }).reply).toEqual({ outcome: 'busy', ttlMs: 20_000, holder: A })
    expect(read(written, { owner: B, writer: B }).reply).toMatchObject({ outcome: 'busy' })
    expect(fields(read(written, { owner: B, writer: A }).state)).toEqual({
      mode: 'write',
      [`${A}:write`]: 1,
      [B]: 1,
    })
  })

  test('wakes all waiters on release, and its nested reads continue until they expire', () => {
    expect(releaseWrite(written)).toMatchObject({ reply: { outcome: 'released' }, wake: ALL })
    const downgraded = releaseWrite(writtenAndRead)
    expect(fields(downgraded.state)).toEqual({ mode: 'read', [A]: 1 })
    expect(downgraded.state.expiresAtMs).toBe(5_000)
    expect(downgraded.wake).toEqual(ALL)
    expect(releaseWrite(writtenAndRead, {}, 5_000).state.value).toBeUndefined()
  })

  test('keeps its TTL when a nested read is released', () => {
    expect(releaseRead(writtenAndRead)).toMatchObject({ state: { expiresAtMs: 20_000 }, wake: false })
  })

  test('is refused while a reader holds the lock, even with the same owner id', () => {
    expect(write(read(FREE).state).reply).toEqual({ outcome: 'busy', ttlMs: 5_000, holder: A, readers: 1 })
  })

  test('leaves a tombstone that stops the same owner id from acquiring the write lock, but not the read lock', () => {
    const tombstoned = releaseWrite(written, { tombstoneMs: 60_000 }).state
    expect(write(tombstoned).reply).toEqual({ outcome: 'dead' })
    expect(read(tombstoned).reply).toEqual({ outcome: 'granted' })
  })
})

describe('a write lock held by a Redisson transaction', () => {
  const holder = `${A}:write:0a1b2c3d`
  const value = { kind: 'read-write', mode: 'write', counts: new Map([[holder, 1]]) } as const
  const held: KeyState = { ...FREE, value, expiresAtMs: 5_000 }

  test('excludes readers and writers, and is reported as a writer', () => {
    const busy = { outcome: 'busy', ttlMs: 5_000, holder }
    expect([read(held).reply, write(held).reply]).toEqual([busy, busy])
    const replies = [
      model.readInspect(held, { op: 'read.inspect', name }, 0).reply,
      model.writeInspect(held, { op: 'write.inspect', name }, 0).reply,
    ]
    expect(replies).toEqual([
      { outcome: 'free' },
      { outcome: 'held', ttlMs: 5_000, holders: new Map([[holder, 1]]) },
    ])
  })

  test('can be force-released by its full holder name', () => {
    const force = { op: 'write.force', name, owners: [holder] } as const
    expect(model.writeForce(held, force, 0)).toMatchObject({ reply: { outcome: 'freed' }, wake: ALL })
  })
})

describe('a forced release of a read/write lock', () => {
  const force = { name, owners: [A] }

  test('removes only the owners named in the request, and only in the requested mode (read or write)', () => {
    expect(model.readForce(written, { op: 'read.force', ...force }, 0).reply).toEqual({ outcome: 'none' })
    expect(model.writeForce(bothRead, { op: 'write.force', ...force }, 0).reply).toEqual({ outcome: 'none' })
    const left = model.readForce(bothRead, { op: 'read.force', ...force }, 0)
    expect(fields(left.state)).toEqual({ mode: 'read', [B]: 1 })
    const downgraded = model.writeForce(writtenAndRead, { op: 'write.force', ...force }, 0)
    expect(fields(downgraded.state)).toEqual({ mode: 'read', [A]: 1 })
  })
})

test.each([true, false])('read and write acquisitions leave unrelated data unchanged (hash: %s)', (hash) => {
  const data: KeyState = { ...FREE, value: { kind: 'unrelated', hash } }
  for (const step of [read(data), write(data)])
    expect(step).toEqual({ state: data, reply: { outcome: 'wrongType' }, wake: false })
})
