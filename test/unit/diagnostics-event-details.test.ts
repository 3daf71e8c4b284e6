/** What events tell beside their fields of old: what they are about, which call, and more of grants and losses. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, onTestFinished, test } from 'vitest'
import {
  Holdfast,
  ManualClock,
  type CallEvent,
  type HoldfastEvents,
  type ObjectType,
} from '../../src/index.js'

type Channel = keyof HoldfastEvents
interface Heard {
  readonly channel: Channel
  readonly event: CallEvent
}

const BEGIN = 'holdfast:acquire:start'
const ENDS: readonly Channel[] = [
  'holdfast:acquire:granted',
  'holdfast:acquire:timeout',
  'holdfast:acquire:aborted',
  'holdfast:acquire:failed',
]

function hear(...channels: readonly Channel[]): readonly Heard[] {
  const heard: Heard[] = []
  for (const channel of channels) {
    const listener = (event: unknown) => heard.push({ channel, event: event as CallEvent })
    subscribe(channel, listener)
    onTestFinished(() => {
      unsubscribe(channel, listener)
    })
  }
  return heard
}

async function inMemory(options?: ConstructorParameters<typeof Holdfast>[1]): Promise<Holdfast> {
  const holdfast = await Holdfast.connect('memory:', options)
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

/** Takes an object of each type and gives it back. */
const USES: Readonly<Record<ObjectType, (holdfast: Holdfast, signal?: AbortSignal) => Promise<unknown>>> = {
  lock: (holdfast, signal) => holdfast.lock('n').using({ signal }, done),
  fairLock: (holdfast, signal) => holdfast.fairLock('n').using({ signal }, done),
  fencedLock: (holdfast, signal) => holdfast.fencedLock('n').using({ signal }, done),
  leader: (holdfast, signal) => holdfast.leader('n').run({ signal }, done),
  spinLock: (holdfast, signal) => holdfast.spinLock('n').using({ signal }, done),
  readLock: (holdfast, signal) => holdfast.readWriteLock('n').read.using({ signal }, done),
  writeLock: (holdfast, signal) => holdfast.readWriteLock('n').write.using({ signal }, done),
  mutex: (holdfast, signal) => holdfast.mutex('n').using({ signal }, done),
  multiLock: (holdfast, signal) =>
    holdfast.multiLock([holdfast.lock('a'), holdfast.mutex('b')]).using({ signal }, done),
  redLock: (holdfast, signal) => holdfast.redLock('n', [holdfast]).using({ signal }, done),
  semaphore: (holdfast, signal) => holdfast.semaphore('n', { permits: 1 }).using({ signal }, done),
  permitSemaphore: (holdfast, signal) =>
    holdfast.permitSemaphore('n', { permits: 1 }).using({ signal }, done),
  countDownLatch: (holdfast, signal) => holdfast.countDownLatch('n').wait({ signal }),
}
const TYPES = Object.keys(USES) as readonly ObjectType[]

function done(): void {
  // There is nothing to do.
}

test.each(TYPES)('events about a %s name its type and engine', async (type) => {
  const heard = hear(BEGIN, 'holdfast:acquire:granted')
  await USES[type](await inMemory())
  expect(heard.map(({ event }) => [event.type, event.engine])).toEqual([
    [type, 'memory'],
    [type, 'memory'],
  ])
  expect(heard[0]?.event.call).toBe(heard[1]?.event.call)
  expect(Object.keys(heard[0]?.event ?? {})).toEqual(['lock', 'waitTime', 'type', 'engine', 'call'])
})

test('so do events about its release', async () => {
  const heard = hear('holdfast:release')
  const holdfast = await inMemory()
  await holdfast.readWriteLock('n').read.using(done)
  await holdfast.semaphore('n', { permits: 1 }).using(done)
  await holdfast.multiLock([holdfast.lock('a'), holdfast.mutex('b')]).using(done)
  const types = heard.map(({ event }) => event.type)
  expect(types.slice(0, 2)).toEqual(['readLock', 'semaphore'])
  // Each part tells for itself, too.
  expect(types.slice(2).sort()).toEqual(['lock', 'multiLock', 'mutex'])
})

test('a grant tells its fencing token, and a loss how long the lock was held', async () => {
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  const grants = hear('holdfast:acquire:granted')
  const losses = hear('holdfast:lost')
  const lease = await holdfast.fencedLock('n').acquire({ leaseTime: 1_000 })
  await holdfast.lock('other').acquire({ leaseTime: 5_000 })
  expect(lease.token).toBe(1)
  expect(grants.map(({ event }) => (event as HoldfastEvents['holdfast:acquire:granted']).token)).toEqual([
    1,
    undefined,
  ])
  await clock.advance(1_000)
  const [loss] = losses.map(({ event }) => event as unknown as HoldfastEvents['holdfast:lost'])
  expect(loss?.lock).toBe('n')
  expect(loss?.held).toBeGreaterThan(900)
  expect(loss?.held).toBeLessThanOrEqual(1_000)
})

/** So many turns of the queue of microtasks are more than any of these calls takes. */
const TURNS = 60

test.each(TYPES)('a call for a %s that was told of ends once, whenever it is aborted', async (type) => {
  const holdfast = await inMemory()
  const heard = hear(BEGIN, 'holdfast:acquire:wait', ...ENDS)
  for (let turns = 0; turns < TURNS; turns++) {
    const controller = new AbortController()
    const calling = USES[type](holdfast, controller.signal).catch(done)
    for (let turn = 0; turn < turns; turn++) await Promise.resolve()
    controller.abort()
    await calling
  }
  const begun = heard.filter(({ channel }) => channel === BEGIN)
  const ended = heard.filter(({ channel }) => ENDS.includes(channel))
  expect(begun).toHaveLength(TURNS)
  expect(ended.map(({ event }) => event.call)).toEqual(begun.map(({ event }) => event.call))
})

test('who has left while a latch was looked at is not told of as waiting', async () => {
  const holdfast = await inMemory()
  const latch = holdfast.countDownLatch('n')
  const heard = hear('holdfast:acquire:wait', ...ENDS)
  for (let turns = 0; turns < TURNS; turns++) {
    await latch.trySetCount(1)
    const controller = new AbortController()
    const others = latch.wait()
    const leaving = latch.wait({ signal: controller.signal }).catch(done)
    for (let turn = 0; turn < turns; turn++) await Promise.resolve()
    controller.abort()
    await leaving
    await latch.countDown()
    await others
  }
  const ended = new Set<object>()
  for (const { channel, event } of heard) {
    if (ENDS.includes(channel)) ended.add(event.call)
    else expect(ended.has(event.call)).toBe(false)
  }
  expect(ended.size).toBe(2 * TURNS)
})
