/** Calls arrive at random times, whatever the replies say. A loop that waits for its own turn would hide a collapse. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Holdfast } from '../../../../src/index.ts'
import { TrackedPromise } from '../../../contract/concurrency.ts'
import {
  engineOf,
  memoryLatencyEnvironment,
  type LatencyEnvironment,
} from '../../../contract/latency-environment.ts'
import { Random } from '../../../../safety/random.ts'

const ROUND_TRIP_MS = 20
const HOLD_MS = 10
const LIMIT_MS = 400
const TURN_MS = HOLD_MS + 2 * ROUND_TRIP_MS
const PERMITS = 4
/** The calls that begin in this time count. */
const [FROM_MS, UNTIL_MS] = [1_500, 4_000]

interface Options {
  waitTime?: number
  signal?: AbortSignal
}
type Make = (holdfast: Holdfast) => { acquire(options: Options): Promise<{ release(): Promise<unknown> }> }
type Limit = (env: LatencyEnvironment) => Options

const waitTime =
  (ms = LIMIT_MS): Limit =>
  () => ({ waitTime: ms })
const abortedWith =
  (reason: Error, ms = LIMIT_MS): Limit =>
  (env) => {
    const controller = new AbortController()
    void env.sleep(ms).then(() => controller.abort(reason))
    return { signal: controller.signal }
  }
const signal = (ms?: number) => abortedWith(new DOMException('Timed out', 'TimeoutError'), ms)
const LIMITS = {
  waitTime: waitTime(),
  'a timeout signal': signal(),
  'an abort': abortedWith(new Error('gone')),
}

const lock: Make = (holdfast) => holdfast.lock('a')
const fair: Make = (holdfast) => holdfast.fairLock('a')
const write: Make = (holdfast) => holdfast.readWriteLock('a').write
const read: Make = (holdfast) => holdfast.readWriteLock('a').read
const onePermit: Make = (holdfast) => holdfast.semaphore('a', { permits: 1 })
const semaphore: Make = (holdfast) => holdfast.semaphore('a', { permits: PERMITS })
const permits: Make = (holdfast) => holdfast.permitSemaphore('a', { permits: PERMITS })
const multiLock: Make = (holdfast) => holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')])

afterEach(() => vi.restoreAllMocks())

function createWorld() {
  const random = new Random('open loop')
  vi.spyOn(Math, 'random').mockImplementation(() => random.next())
  return memoryLatencyEnvironment()
}

/** Its own address exempts an instance from the rules between the instances of one process. */
async function openProcess(env: LatencyEnvironment, roundTripMs = ROUND_TRIP_MS) {
  const { holdfast } = await env.distant(roundTripMs / 2)
  Object.assign(engineOf(holdfast), { endpoint: { address: crypto.randomUUID() } })
  return holdfast
}

/** Returns the number of calls that count, and the positions of those that were granted, in the order of the grants. */
async function stream(env: LatencyEnvironment, object: () => ReturnType<Make>, gapMs: number, limit: Limit) {
  // In the context of an earlier read, a reader would count as nested.
  const inOwnContext = AsyncLocalStorage.snapshot()
  const granted: number[] = []
  const call = async (position: number) => {
    const grant = await object()
      .acquire(limit(env))
      .catch((error: unknown) => {
        expect(String(error)).toMatch(/^(WaitTimeout|Timeout|)Error:/)
        return undefined
      })
    if (grant === undefined) return
    if (position >= 0) granted.push(position)
    await env.sleep(HOLD_MS)
    await grant.release()
  }
  const calls = []
  let count = 0
  for (let ms = 0; ms < UNTIL_MS + LIMIT_MS;) {
    calls.push(inOwnContext(call, ms >= FROM_MS && ms < UNTIL_MS ? count++ : -1))
    const pauseMs = Math.round(-Math.log(1 - Math.random()) * gapMs)
    if (pauseMs > 0) await env.sleep(pauseMs)
    ms += pauseMs
  }
  await Promise.all(calls)
  return { count, granted }
}

/** Takes all slots for a little longer than the callers' limit. */
async function stall(env: LatencyEnvironment, make: Make, slots: number) {
  const holder = make(await env.near())
  const grants = await Promise.all(Array.from({ length: slots }, () => holder.acquire({})))
  void env.sleep(1.2 * LIMIT_MS).then(() => Promise.all(grants.map((grant) => grant.release())))
}

async function shareOfCapacity(make: Make, slots: number, limit: Limit) {
  await using env = createWorld()
  await stall(env, make, slots)
  const holdfast = await openProcess(env)
  const { granted } = await env.run(stream(env, () => make(holdfast), TURN_MS / slots / 10, limit))
  return { share: granted.length / (((UNTIL_MS - FROM_MS) / TURN_MS) * slots), granted }
}

const ascending = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b)

describe.each(Object.entries(LIMITS))('with %s as the limit', (_, limit) => {
  test.each<[string, Make, number]>([
    ['lock', lock, 1],
    ['fenced lock', (holdfast) => holdfast.fencedLock('a'), 1],
    ['write lock', write, 1],
    ['red lock', (holdfast) => holdfast.redLock('a', [holdfast]), 1],
    ['multi-lock', multiLock, 1],
    ['semaphore', semaphore, PERMITS],
    ['permit semaphore', permits, PERMITS],
  ])('a %s serves near its capacity at ten times that load', async (_, make, slots) => {
    expect((await shareOfCapacity(make, slots, limit)).share).toBeGreaterThan(0.85)
  })

  test.each([
    ['a read lock', read, write],
    ['a large semaphore', (holdfast: Holdfast) => holdfast.semaphore('a', { permits: 60 }), undefined],
  ])('%s serves every call again after a stall, in order', async (_, make, blocker) => {
    await using env = createWorld()
    await stall(env, blocker ?? make, blocker === undefined ? 60 : 1)
    const holdfast = await openProcess(env)
    const { count, granted } = await env.run(stream(env, () => make(holdfast), 2, limit))
    expect(granted).toEqual(Array.from({ length: count }, (_, i) => i))
  })
})

test('a fair lock with waitTime serves near its capacity at ten times that load, in order', async () => {
  const { share, granted } = await shareOfCapacity(fair, 1, waitTime())
  expect(share).toBeGreaterThan(0.85)
  expect(granted).toEqual(ascending(granted))
})

test.each([
  ['lock', 0.75],
  // Fenced locks cannot share a command.
  ['fencedLock', 0.45],
] as const)(
  'transfers between three accounts with a %s each keep their pace at ten times that load',
  async (kind, share) => {
    await using env = createWorld()
    const holdfast = await openProcess(env)
    const transfer = () => {
      const first = Math.floor(Math.random() * 3)
      return holdfast.multiLock([first, (first + 1) % 3].map((account) => holdfast[kind](`${account}`)))
    }
    const { granted } = await env.run(stream(env, transfer, TURN_MS / 10, waitTime()))
    expect(granted.length).toBeGreaterThan((share * (UNTIL_MS - FROM_MS)) / TURN_MS)
  },
)

test.each(['the same', 'another'])(
  "a caller in %s process gets a flooded multi-lock's second member",
  async (where) => {
    await using env = createWorld()
    const busy = await openProcess(env)
    const quiet = where === 'another' ? await openProcess(env, 30) : busy
    const [{ count, granted }] = await env.run(
      Promise.all([
        stream(env, () => quiet.lock('b'), 250, waitTime(800)),
        stream(env, () => multiLock(busy), 5, waitTime()),
        // The flood outlasts the caller's wait.
        env.sleep(UNTIL_MS).then(() => stream(env, () => multiLock(busy), 10, waitTime())),
      ]),
    )
    expect(granted).toHaveLength(count)
  },
)

test('a semaphore serves the calls with a shorter signal among a flood with a waitTime', async () => {
  await using env = createWorld()
  const object = semaphore(await openProcess(env))
  const [{ count, granted }] = await env.run(
    Promise.all([
      stream(env, () => object, 250, signal(0.6 * LIMIT_MS)),
      stream(env, () => object, 2, waitTime()),
    ]),
  )
  expect(granted).toHaveLength(count)
})

test.each(Object.entries({ lock, onePermit }))(
  'an overloaded %s takes some turns back without waiting for the notification',
  async (_, make) => {
    expect((await shareOfCapacity(make, 1, waitTime())).share).toBeGreaterThan(1.15)
  },
)

describe.each(Object.entries({ lock, onePermit }))('beside a flood of calls for a %s', (_, make) => {
  const shutdown = new AbortController()

  test.each<[string, Limit]>([
    ['no limit', () => ({})],
    ['one shutdown signal', () => ({ signal: shutdown.signal })],
    ['a longer waitTime', waitTime(2 * LIMIT_MS)],
    ['a longer timeout signal', signal(2 * LIMIT_MS)],
  ])('all calls with %s are served', async (title, limit) => {
    await using env = createWorld()
    const object = make(await openProcess(env))
    // A call without a limit that starved would still be served once the flood has ended.
    let starvedCount = 0
    const acquire = async (options: Options) => {
      const wait = new TrackedPromise(env.sleep(2 * LIMIT_MS))
      const grant = await object.acquire(options)
      if (wait.state !== 'pending') starvedCount += 1
      return grant
    }
    const [{ count, granted }] = await env.run(
      Promise.all([stream(env, () => ({ acquire }), 250, limit), stream(env, () => object, 5, signal())]),
    )
    expect(starvedCount).toBe(0)
    expect(title.includes('timeout') ? ascending(granted) : granted).toEqual(
      Array.from({ length: count }, (_, i) => i),
    )
  })

  test.each([
    ['a little slower process with short waits', 30, 800],
    ['a much slower process whose waits are shorter than theirs', 150, 1_800],
  ])('%s is served', async (_, roundTripMs, waitMs) => {
    await using env = createWorld()
    const [busy, quiet] = [make(await openProcess(env)), make(await openProcess(env, roundTripMs))]
    const flood = Promise.all([
      stream(env, () => busy, 5, waitTime(2_000)),
      env.sleep(UNTIL_MS + LIMIT_MS).then(() => stream(env, () => busy, 5, waitTime(2_000))),
    ])
    const visit = async () => {
      await env.sleep(3_000)
      for (let i = 0; i < 3; i++) {
        await (await quiet.acquire({ waitTime: waitMs })).release()
        await env.sleep(300)
      }
      return 'served'
    }
    expect((await env.run(Promise.all([visit(), flood])))[0]).toBe('served')
  })
})

// A writer that gives up while it holds readers back starts a pause, and a signal does so without warning.
test.each([
  ['waitTime', waitTime(), 12],
  ['a signal', signal(), 3],
])(
  'a flood of writers with %s gets turns, and all readers of another process get theirs',
  async (_, limit, least) => {
    await using env = createWorld()
    const [writer, reader] = [write(await openProcess(env)), read(await openProcess(env))]
    const [writes, reads] = await env.run(
      Promise.all([stream(env, () => writer, 5, limit), stream(env, () => reader, 5, waitTime())]),
    )
    expect(reads.granted).toHaveLength(reads.count)
    expect(writes.granted.length).toBeGreaterThan(least)
  },
)
