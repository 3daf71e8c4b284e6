import { describe, expect, it, vi } from 'vitest'
import { connect, createHoldfast, type Holdfast } from '../../src/index.ts'

type Call = readonly [
  target: (holdfast: Holdfast) => object | Promise<object>,
  method: string,
  ...args: unknown[],
]

async function call(holdfast: Holdfast, [target, method, ...args]: Call, extra: unknown): Promise<unknown> {
  const object = await target(holdfast)
  return Reflect.apply(Reflect.get(object, method) as () => unknown, object, [...args, extra])
}

const self = (holdfast: Holdfast) => holdfast
const lock = (holdfast: Holdfast) => holdfast.lock('x')
const group = (holdfast: Holdfast) => holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')])
const leader = (holdfast: Holdfast) => holdfast.leader('x')
const latch = (holdfast: Holdfast) => holdfast.countDownLatch('x')
const entries = () => ({ connect, createHoldfast })
const titled = (calls: readonly Call[]) => calls.map((each) => [each[1], each[0].name, each] as const)

const FACTORIES =
  'lock fairLock fencedLock spinLock mutex readWriteLock semaphore permitSemaphore watch adopt'

describe.for(
  titled([
    ...FACTORIES.split(' ').map((method) => [self, method, 'x', {}] as const),
    [self, 'leader', 'x'],
    [self, 'locks', {}],
    [self, 'cronCoordinator', {}],
    [self, 'countDownLatch', 'x'],
    [self, 'multiLock', []],
    [self, 'redLock', 'x', [], {}],
    ...[lock, group].flatMap((target) => [
      [target, 'acquire', {}] as const,
      [target, 'tryAcquire', {}] as const,
    ]),
    [leader, 'campaign', {}],
    [leader, 'observe', {}],
    [latch, 'wait', {}],
    [latch, 'tryWait', {}],
    [entries, 'connect', 'memory:', {}],
    [entries, 'createHoldfast', 'memory:', {}],
  ]),
)('%s of %s', ([method, , each]) => {
  it('refuses a callback or further options, and takes no lock', async () => {
    await using holdfast = createHoldfast('memory:')
    await expect(call(holdfast, each, () => 0)).rejects.toThrow(`${method}() takes no callback. Use `)
    await expect(call(holdfast, each, { waitTime: 1 })).rejects.toThrow(
      `${method}() would ignore its last argument`,
    )
    const withNumber = [...each.slice(0, -1), 1] as unknown as Call
    await expect(call(holdfast, withNumber, 10)).rejects.toThrow(/must|would ignore|ticket/)
    expect(holdfast.stats().held).toBe(0)
  })
})

it.for([
  ['leader', ['x', { fencingTokens: 'clock' }], /to run\(\)/],
  ['leader', ['x', {}, () => 0], /leader\(…\)\.run\(callback\)/],
  ['multiLock', [[], { waitTime: 20 }], /to using/],
  ['multiLock', ['first lock', 'second lock'], /locks in one array/],
  ['countDownLatch', ['x', 3], /trySetCount/],
  ['lock', ['x', {}, 0], /options in one object/],
  ['lock', ['x', () => 0], /lock\(…\)\.using\(callback\)/],
] as const)('the error of %s names the right call for %j', async ([method, args, remedy]) => {
  await using holdfast = createHoldfast('memory:')
  await expect(call(holdfast, [self, method, ...args], undefined)).rejects.toThrow(remedy)
})

it.for(
  titled([
    ...[lock, group].flatMap((target) => [[target, 'using', {}] as const, [target, 'tryUsing', {}] as const]),
    [lock, 'using'],
    [leader, 'run', {}],
    [self, 'once', 'x', { at: Date.now() }],
    [self, 'singleFlight', 'x', { check: () => undefined }],
  ]),
)('%s of %s refuses an argument after its callback', async ([, , each]) => {
  await using holdfast = createHoldfast('memory:')
  const work = vi.fn()
  await expect(call(holdfast, [...each, work], () => 0)).rejects.toThrow('Only one callback is run')
  await expect(call(holdfast, [...each, work], {})).rejects.toThrow('Options come before the callback')
  expect(work).not.toHaveBeenCalled()
  await call(holdfast, [...each, work], undefined)
  expect(work).toHaveBeenCalledOnce()
})

it("using says what may precede its callback, when it is called with redlock's duration and settings", async () => {
  await using holdfast = createHoldfast('memory:')
  await expect(call(holdfast, [lock, 'using', 5_000, {}], () => 0)).rejects.toThrow('(options, callback)')
})

it.for([lock, group])('extend refuses a callback or options, and keeps the lease', async (target) => {
  await using holdfast = createHoldfast('memory:')
  await using lease = await target(holdfast).acquire()
  await expect(call(holdfast, [() => lease, 'extend', 1_000], () => 0)).rejects.toThrow('takes no callback')
  await expect(call(holdfast, [() => lease, 'extend', 1_000], {})).rejects.toThrow('only the milliseconds')
  expect(lease.held).toBe(true)
})

const red = (holdfast: Holdfast) => holdfast.redLock('x', [holdfast])
const permits = (holdfast: Holdfast) => holdfast.permitSemaphore('x')
const semaphore = (holdfast: Holdfast) => holdfast.semaphore('x')

it.for(
  titled([
    ...[lock, group, red].flatMap((target) => [
      [target, 'isLocked'] as const,
      [target, 'forceRelease'] as const,
    ]),
    [permits, 'release', 'id'],
    [permits, 'updateLeaseTime', 'id', 60],
    [permits, 'trySet', 1],
    [semaphore, 'drain'],
    [semaphore, 'trySet', 1, {}],
    [latch, 'trySetCount', 1, {}],
    [self, 'doctor', {}],
  ]),
)('%s of %s refuses a further argument', async ([method, , each]) => {
  await using holdfast = createHoldfast('memory:')
  await expect(call(holdfast, each, () => 0)).rejects.toThrow(`${method}() takes no callback. Await`)
  await expect(call(holdfast, each, 'other')).rejects.toThrow(`${method}() would ignore its last argument`)
})

it.for(
  titled([
    [self, 'close', {}],
    [semaphore, 'release', 1],
  ]),
)('%s, which may be an event handler, refuses only a callback', async ([, , each]) => {
  await using holdfast = createHoldfast('memory:')
  await expect(call(holdfast, each, () => 0)).rejects.toThrow('takes no callback')
  await expect(call(holdfast, each, 15)).resolves.toBeUndefined()
})

it('the ids of permits can be mapped to release', async () => {
  await using holdfast = createHoldfast('memory:')
  const slots = holdfast.permitSemaphore('x', { permits: 2 })
  const leases = [await slots.acquire(), await slots.acquire()]
  // oxlint-disable-next-line typescript/unbound-method -- it is bound
  await Promise.all(leases.flatMap(({ ids }) => ids).map(slots.release))
  expect(await slots.available()).toBe(2)
})
