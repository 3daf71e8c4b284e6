/** Many multi-lock calls at once, which arrive whether or not earlier ones have ended. */
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { newDelivery } from '../../../../../src/engine/engine.ts'
import { Runtime } from '../../../../../src/lease/runtime.ts'
import type { LockTypeName } from '../../../../../src/lease/targets/lock-type.ts'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import { PlainLeaseLock } from '../../../../../src/locks/single-lock.ts'
import { resolveHoldfastOptions } from '../../../../../src/options/options.ts'
import {
  InterceptingEngine,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../../../support/intercepting-engine.ts'
import { sleepOn } from '../../../../support/quorum-fixture.ts'

// The same jitter in every run.
beforeEach(() => {
  let state = 1
  const random = vi
    .spyOn(Math, 'random')
    .mockImplementation(() => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647)
  return () => random.mockRestore()
})

function lockOf(runtime: Runtime, name: string, type: LockTypeName = 'lock'): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type, name, displayName: name }, true)
}

function multiLockOf(runtime: Runtime, names: readonly string[], type?: LockTypeName): MultiLockImpl {
  return new MultiLockImpl(
    runtime,
    names.map((name) => lockOf(runtime, name, type)),
  )
}

/** Another process on the fixture's store, which it knows by `address`. Its replies take 1 ms. */
function connectTo({ store, clock }: RuntimeFixture, address = ''): Runtime {
  const engine = Object.assign(new InterceptingEngine(store), { endpoint: { address, lastError: undefined } })
  engine.interceptor = (_operation, run) => run().finally(() => sleepOn(clock, 1))
  return new Runtime(engine, resolveHoldfastOptions({ clock, identity: false, longWait: 0 }))
}

/** The accounts of the `i`th transfer. */
function accountsOf(i: number): string[] {
  return [i % 8, (i + 1 + (i % 7)) % 8].map((id) => `account:${id}`)
}

describe.each(['lock', 'fenced', 'fair', 'write'] as const)('with members of the type %s', (type) => {
  it('40 transfers among 8 accounts finish while the clock stands still', async () => {
    const { runtime } = runtimeFixture()
    const transfers = Array.from({ length: 40 }, (_, i) =>
      multiLockOf(runtime, accountsOf(i), type).using(() => i),
    )
    expect(await Promise.all(transfers)).toHaveLength(40)
  })

  it('40 transfers inside another lock take no longer than one after another', async () => {
    const { clock, lock, runtime } = runtimeFixture()
    const transfer = (_: unknown, i: number) =>
      multiLockOf(runtime, accountsOf(i), type).using(() => sleepOn(clock, 20))
    const job = trackPromise(lock('job').using(() => Promise.all(Array.from({ length: 40 }, transfer))))
    await clock.advance(40 * 20)
    expect(job.value).toHaveLength(40)
  })

  it.each(['x', 'y'])('identical multi-locks keep their order, however long %s is held', async (name) => {
    const fixture = runtimeFixture()
    const { clock, runtime } = fixture
    const holder = await lockOf(runtime, name, type).acquire()
    const multi = multiLockOf(connectTo(fixture), ['x', 'y'], type)
    const order: number[] = []
    for (let i = 0; i < 8; i++) {
      void multi.using(() => sleepOn(clock, 50).then(() => order.push(i)))
      await clock.advance(i % 2 === 0 ? 0 : 2_000)
    }
    await holder.release()
    await clock.advance(2_000)
    expect(order).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  })
})

describe.each(['lock', 'fenced', 'write'] as const)('in the local queues of the type %s', (type) => {
  it('a multi-lock that retreats goes ahead of later callers, but not of earlier ones', async () => {
    const { clock, runtime } = runtimeFixture()
    const [x, y] = [lockOf(runtime, 'x', type), lockOf(runtime, 'y', type)]
    const holders = [await x.acquire(), await y.acquire()]
    const order: number[] = []
    for (let i = 0; i < 3; i++) void x.using(() => undefined)
    for (const [i, lock] of [y, y, multiLockOf(runtime, ['x', 'y'], type), y, y].entries()) {
      void lock.acquire().then((lease) => (order.push(i), lease.release()))
      await clock.advance(1)
    }
    for (const holder of holders) {
      await holder.release()
      await clock.advance(100)
    }
    expect(order).toEqual([0, 1, 2, 3, 4])
  })

  it('a call that gives up one member stays ahead of an identical call that has queued behind it', async () => {
    const { clock, runtime } = runtimeFixture()
    const [x, y] = [await lockOf(runtime, 'x', type).acquire(), await lockOf(runtime, 'y', type).acquire()]
    const multi = multiLockOf(runtime, ['x', 'y'], type)
    const order: number[] = []
    void multi.using(() => order.push(0))
    await clock.advance(1)
    await x.release()
    await clock.advance(1)
    void multi.using(() => order.push(1))
    await clock.advance(100)
    await y.release()
    await clock.advance(100)
    expect(order).toEqual([0, 1])
  })

  it('calls that wait for different stuck members leave their common member usable', async () => {
    const { clock, runtime } = runtimeFixture()
    const common = lockOf(runtime, 'a', type)
    const holder = await common.acquire()
    for (let i = 0; i < 40; i++) {
      await lockOf(runtime, `z${i}`, type).acquire()
      void multiLockOf(runtime, ['a', `z${i}`], type).acquire()
    }
    await clock.advance(1)
    const call = trackPromise(common.acquire())
    await holder.release()
    // Forty full waits would take at least 500 ms.
    await clock.advance(100)
    expect(call.value?.held).toBe(true)
  })

  it('identical calls keep their order and leave a member usable, however often they retreat', async () => {
    const { clock, runtime } = runtimeFixture()
    let holder = await lockOf(runtime, 'x', type).acquire()
    const order: number[] = []
    for (let i = 0; i < 8; i++) {
      void multiLockOf(runtime, ['x', 'y'], type).using(() => order.push(i))
      await clock.advance(1)
    }
    for (const name of ['y', 'x', 'y', 'x']) {
      const previous = holder
      holder = await lockOf(runtime, name, type).acquire({ waitTime: 0 })
      await previous.release()
      await clock.advance(100)
    }
    await holder.release()
    await clock.advance(100)
    expect(order).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  })
})

it.each([1, 3])(
  'single locks in sorted order are granted among long transfers in %i processes',
  async (count) => {
    const fixture = runtimeFixture()
    const { clock } = fixture
    const runtime = connectTo(fixture)
    const names = ['a', 'b', 'c', 'd', 'e', 'f']
    const transfer = async (process: Runtime): Promise<never> => {
      for (;;) {
        const from = Math.floor(6 * Math.random())
        const to = (from + 1 + Math.floor(5 * Math.random())) % 6
        const pair = names.filter((_, i) => i === from || i === to)
        await multiLockOf(process, pair).using(() => sleepOn(clock, 4_000 + 2_000 * Math.random()))
      }
    }
    for (const process of [runtime, ...Array.from({ length: count - 1 }, () => connectTo(fixture))])
      for (let i = 0; i < 12 / count; i++) void transfer(process)
    await clock.advance(10_000)
    const usingAll = async ([name, ...rest]: string[]): Promise<string> =>
      name === undefined ? 'granted' : await lockOf(runtime, name).using(() => usingAll(rest))
    const call = trackPromise(usingAll(names))
    while (!call.settled && clock.now() < 120_000) await clock.advance(1_000)
    expect(call.value).toBe('granted')
  },
)

it('a new call joins the longest queue of its members without a command', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  for (const name of ['x', 'x', 'y', 'y', 'y']) void lock(name).acquire()
  await clock.advance(0)
  engine.requests.length = 0
  void multiLockOf(runtime, ['w', 'x', 'y']).acquire()
  await clock.advance(0)
  expect(engine.requests).toEqual([])
  expect(runtime.queues.find({ type: 'lock', name: 'y' })?.size).toBe(3)
})

it('the free members around two busy ones share commands', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  const names = Array.from({ length: 500 }, (_, i) => String(100 + i))
  const holders = [await lock('200').acquire(), await lock('400').acquire()]
  const call = trackPromise(multiLockOf(runtime, names).acquire())
  for (const holder of holders) {
    await clock.advance(5)
    await holder.release()
  }
  await clock.advance(0)
  expect(call.value?.leases).toHaveLength(500)
  expect(engine.requests.length).toBeLessThan(20)
})

it('a multi-lock gets two fair locks that are never free', async () => {
  const { clock, runtime } = runtimeFixture()
  for (let i = 0; i < 4; i++) {
    const lock = lockOf(runtime, i < 2 ? 'x' : 'y', 'fair')
    const loop = (): Promise<unknown> => lock.using(() => sleepOn(clock, 100 + i)).then(loop)
    void loop()
  }
  const call = trackPromise(multiLockOf(runtime, ['x', 'y'], 'fair').acquire())
  await clock.advance(10_000)
  expect(call.value?.held).toBe(true)
})

it('a multi-lock gives up a member within 2 s, however often it has had to retreat', async () => {
  const { clock, lock, runtime } = runtimeFixture()
  let holder = await lock('x').acquire()
  void multiLockOf(runtime, ['x', 'y']).acquire()
  for (let i = 0; i < 12; i++) {
    await clock.advance(0)
    const previous = holder
    holder = await lock(i % 2 === 0 ? 'y' : 'x').acquire({ waitTime: 0 })
    await previous.release()
    await clock.advance(2_000)
    expect(await lock(previous.lock).isLocked()).toBe(false)
  }
})

it.each([
  ['the same addresses', ['a', 'b'], 500],
  ['different addresses', ['d', 'c'], 1_500],
])(
  'processes that know two servers by %s share fair locks of one name on both',
  async (_, addresses, limitMs) => {
    const one = runtimeFixture()
    const { clock } = one
    const two = runtimeFixture({ clock })
    const processes = [
      [connectTo(one, 'a'), connectTo(two, 'b')],
      [connectTo(two, addresses[1]), connectTo(one, addresses[0])],
    ] as const
    const calls = processes.flatMap((runtimes) => {
      const multi = new MultiLockImpl(
        runtimes[0],
        runtimes.map((runtime) => lockOf(runtime, 'x', 'fair')),
      )
      return Array.from({ length: 20 }, () =>
        trackPromise(multi.using(() => sleepOn(clock, 5).then(() => 'done'))),
      )
    })
    await clock.advance(limitMs)
    expect(calls.filter(({ value }) => value === 'done')).toHaveLength(40)
  },
)

it('nested multi-locks wait for each other for longer than lockWatchdogTimeout', async () => {
  const { clock, runtime } = runtimeFixture({ lockWatchdogTimeout: 3_000 })
  const multi = multiLockOf(runtime, ['x', 'y'])
  const within = await multi.acquire()
  const calls = trackPromise(
    Promise.all([1, 2].map(() => multi.using({ within }, () => sleepOn(clock, 5_000)))),
  )
  await clock.advance(10_000)
  expect(calls.value).toHaveLength(2)
})

it('a member that is tried only once does not pass a reservation', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  const holder = await lock('y').acquire()
  const call = trackPromise(multiLockOf(runtime, ['x', 'y']).acquire())
  await clock.advance(100)
  const reservation = {
    family: 'lock',
    name: 'x',
    id: 'other',
    waitedMs: 5_000,
    permits: 1,
    ttlMs: 2_000,
  } as const
  await engine.execute({ op: 'reservation.set', ...reservation }, newDelivery())
  await holder.release()
  await clock.advance(1_000)
  expect(call.settled).toBe(false)
  await clock.advance(2_000)
  expect(call.value?.held).toBe(true)
})
