import { describe, expect, test } from 'vitest'
import * as fair from '../../../../src/engine/model/fair.ts'
import { FREE, type KeyState, type Transition } from '../../../../src/engine/model/state.ts'
import type { FairAbandon, FairAcquire, ReleaseRequest } from '../../../../src/engine/operations.ts'

const [A, B, C] = ['client:1', 'client:2', 'client:3'] as const
const name = 'orders'
/** The client's wall clock at time 0 of the model. */
const WALL_START_MS = 1_000_000

/** Applies a sequence of fair lock operations to one state, and records the wake-ups. */
class History {
  state: KeyState = FREE
  readonly wakes: unknown[] = []

  acquire(owner: string, atMs: number, overrides: Partial<FairAcquire> = {}): unknown {
    const defaults = { leaseMs: 30_000, waitMs: 300_000, join: true, wasQueued: false, pollMs: 10_000 }
    const operation = { op: 'fair.acquire', name, owner, ...defaults, ...overrides } as const
    return this.#step(fair.acquire(this.state, operation, clocks(atMs)))
  }

  abandon(owner: string, atMs: number, overrides: Partial<FairAbandon> = {}): unknown {
    const defaults = { waitMs: 300_000, tombstoneMs: 60_000, pollMs: 10_000 }
    return this.#step(
      fair.abandon(this.state, { op: 'fair.abandon', name, owner, ...defaults, ...overrides }, clocks(atMs)),
    )
  }

  release(owner: string, atMs: number, overrides: Partial<ReleaseRequest<'fair.release'>> = {}): unknown {
    const defaults = { keepMs: 0, tombstoneMs: 0 }
    return this.#step(
      fair.release(this.state, { op: 'fair.release', name, owner, ...defaults, ...overrides }, clocks(atMs)),
    )
  }

  /** Skips the owner while no waiter is subscribed. */
  skip(owner: string, atMs: number): unknown {
    const operation = { op: 'fair.skip', name, owner } as const
    return this.#step(fair.skip(this.state, operation, { ...clocks(atMs), isSubscribed: () => false }))
  }

  get queue(): readonly (readonly [string, number | undefined])[] {
    const { owners = [], deadlines = new Map<string, number>() } = this.state.fair ?? {}
    return owners.map((owner) => [owner, deadlines.get(owner)] as const)
  }

  #step<R>({ state, reply, wake }: Transition<R>): R {
    this.state = state
    this.wakes.push(wake)
    return reply
  }
}

function clocks(atMs: number): fair.FairClocks {
  return { nowMs: atMs, wallMs: WALL_START_MS + atMs, serverMs: WALL_START_MS + atMs }
}

describe('the queue deadlines of a fair lock', () => {
  test('add up the wait times of the waiters that are still ahead in the queue', () => {
    const history = new History()
    expect(history.acquire(A, 0)).toEqual({ outcome: 'granted' })
    // Gives the first holder a full TTL at the time the second caller arrives.
    history.state = { ...history.state, expiresAtMs: 30_010 }
    expect(history.acquire(B, 10)).toMatchObject({ outcome: 'queued', untilMs: 30_000, holder: A, head: B })
    expect(history.acquire(C, 20)).toMatchObject({
      untilMs: 329_990,
      ttlMs: 29_990,
      head: B,
      headMs: 329_990,
    })
    expect(history.queue).toEqual([
      [B, 1_330_010],
      [C, 1_630_010],
    ])
    expect(history.acquire(B, 10)).toMatchObject({ untilMs: 30_000 })
    expect(history.acquire(B, 10, { join: false })).toEqual({ outcome: 'busy', ttlMs: 30_000, holder: A })
    history.state = { ...history.state, value: undefined }
    expect(history.acquire(C, 20)).toMatchObject({ untilMs: 0, ttlMs: -2, holder: '' })
    expect(history.acquire(B, 30)).toEqual({ outcome: 'granted' })
    expect(history.queue).toEqual([[C, 1_330_010]])
  })

  test('move earlier when a waiter leaves the queue, and do not move again on a duplicate request', () => {
    const history = new History()
    for (const owner of [A, B, C]) history.acquire(owner, 0)
    expect(history.abandon(B, 0)).toEqual({ outcome: 'left' })
    expect(history.queue).toEqual([[C, WALL_START_MS + 330_000]])
    expect(history.abandon(B, 0)).toEqual({ outcome: 'none' })
    expect(history.queue).toEqual([[C, WALL_START_MS + 330_000]])
    expect(history.acquire(B, 0)).toEqual({ outcome: 'dead' })
  })
})

describe('the queue of a fair lock', () => {
  test('extends all deadlines when the first waiter polls, but not when another waiter polls', () => {
    const history = new History()
    history.acquire(A, 0, { leaseMs: 1_000_000 })
    history.acquire(B, 0, { waitMs: 1_000 })
    history.acquire(C, 0, { waitMs: 2_000 })
    history.state = { ...history.state, expiresAtMs: 1_500_000 }
    history.acquire(C, 500, { waitMs: 2_000 })
    expect(history.queue.map(([, ms]) => ms)).toEqual([WALL_START_MS + 1_001_000, WALL_START_MS + 1_003_000])
    history.acquire(B, 500, { waitMs: 1_000 })
    expect(history.queue.map(([, ms]) => ms)).toEqual([WALL_START_MS + 1_501_000, WALL_START_MS + 1_503_000])
  })

  test("recomputes deadlines from the holder's current TTL when the first waiter leaves", () => {
    const history = new History()
    for (const owner of [A, B]) history.acquire(owner, 0)
    history.acquire(C, 0, { waitMs: 20_000 })
    history.state = { ...history.state, expiresAtMs: 130_000 }
    // The head has not polled since it joined.
    history.abandon(B, 100_000)
    expect(history.queue).toEqual([[C, WALL_START_MS + 150_000]])
    history.release(A, 120_000)
    expect(history.acquire(C, 120_000, { waitMs: 20_000 })).toEqual({ outcome: 'granted' })
  })

  test('recomputes deadlines from the new lease when the first waiter is served', () => {
    const history = new History()
    for (const owner of [A, B, C]) history.acquire(owner, 0)
    history.release(A, 20_000)
    history.acquire(B, 20_000, { leaseMs: 40_000 })
    expect(history.queue).toEqual([[C, WALL_START_MS + 360_000]])
  })

  test('removes the first waiter exactly when both the client clock and the server clock have reached its deadline', () => {
    const history = new History()
    history.acquire(A, 0, { leaseMs: 100 })
    history.acquire(B, 0, { waitMs: 100 })
    const tryAcquireAt = (wallMs: number, serverMs: number) => {
      const request = {
        op: 'fair.acquire',
        name,
        owner: C,
        leaseMs: 100,
        waitMs: 100,
        join: false,
        wasQueued: false,
        pollMs: 0,
      } as const
      return fair.acquire(history.state, request, {
        nowMs: 200,
        wallMs: WALL_START_MS + wallMs,
        serverMs: WALL_START_MS + serverMs,
      })
    }
    expect(tryAcquireAt(199, 1_000_000).reply).toMatchObject({ outcome: 'busy' })
    expect(tryAcquireAt(1_000_000, 199).reply).toMatchObject({ outcome: 'busy' })
    expect(tryAcquireAt(200, 200).reply).toEqual({ outcome: 'granted' })
  })

  test('wakes the next waiter when the first waiter is removed because its deadline has passed', () => {
    const history = new History()
    for (const owner of [A, B, C]) history.acquire(owner, 0)
    history.release(A, 0)
    expect(history.wakes.at(-1)).toEqual({ hint: 'one', owner: B })
    history.acquire('client:4', 330_000)
    expect(history.wakes.at(-1)).toEqual({ hint: 'one', owner: C })
  })

  test('leaves no state behind once it is empty', () => {
    const history = new History()
    for (const owner of [A, B]) history.acquire(owner, 0)
    history.abandon(B, 0, { tombstoneMs: 0 })
    history.release(A, 0)
    expect(history.state).toEqual(FREE)
  })

  test('leaves no state behind when several waiters of a dead client are skipped', () => {
    const history = new History()
    for (const owner of [A, B, C]) history.acquire(owner, 0)
    history.release(A, 0)
    expect(history.skip(B, 0)).toEqual({ outcome: 'skipped' })
    expect(history.state).toEqual(FREE)
  })

  test('leaves no state behind when several waiters expire at once', () => {
    const history = new History()
    history.acquire(A, 0)
    for (const owner of [B, C]) history.acquire(owner, 0, { waitMs: 1_000 })
    history.release(A, 60_000)
    expect(history.state).toEqual(FREE)
  })
})

test('a later waiter that has waited half its time keeps its deadline one wait per position ahead', () => {
  const history = new History()
  history.acquire('a:1', 0, { leaseMs: 1_000_000 })
  for (const owner of ['b:1', 'c:1']) history.acquire(owner, 0)
  const before = history.queue
  history.acquire('c:1', 0, { entryAgeMs: 200_000 })
  history.acquire('c:1', 900_000, { waitMs: 400_000, entryAgeMs: 200_000 })
  expect(history.queue).toEqual(before)
  history.acquire('c:1', 900_000, { waitMs: 400_000, entryAgeMs: 200_001 })
  expect(history.queue).toEqual([before[0], ['c:1', clocks(900_000).wallMs + 800_000]])
})
