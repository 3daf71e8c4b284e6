/** What locks do, as the SDK of OpenTelemetry has it. */
import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import { metrics, type Meter } from '@opentelemetry/api'
import { MeterProvider } from '@opentelemetry/sdk-metrics'
import { expect, onTestFinished, test } from 'vitest'
import { ManualClock } from '../../../src/index.js'
import { observeLocks, type ObserveOptions } from '../../../src/otel/index.js'
import { eventually } from '../../support/eventually.js'
import { Collected, inMemory } from './collected.js'

const nothing = (): void => undefined

test('counts and measures a lock from the call to the release', async () => {
  const collected = new Collected()
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  const lease = await holdfast.lock('n').acquire()
  expect(await collected.total('held')).toBe(1)
  await clock.advance(2_500)
  await lease.release()
  const attributes = { 'holdfast.lock.type': 'lock', 'holdfast.engine': 'memory' }
  expect(await collected.series('acquisitions')).toEqual([{ attributes, value: 1 }])
  expect(await collected.series('held')).toEqual([{ attributes, value: 0 }])
  expect(await collected.series('wait_time')).toEqual([
    { attributes: { ...attributes, 'holdfast.outcome': 'granted' }, value: 1, sum: 0 },
  ])
  expect(await collected.series('hold_time')).toEqual([
    { attributes: { ...attributes, 'holdfast.outcome': 'released' }, value: 1, sum: 2.5 },
  ])
  expect(await collected.total('losses')).toBe(0)
  expect(await collected.total('contentions')).toBe(0)
})

test('waits are counted from 0, so that the first one is an increase', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const lease = await holdfast.lock('n').acquire()
  for (const name of ['contentions', 'waiting'])
    expect(await collected.series(name), name).toMatchObject([{ value: 0 }])
  const next = holdfast.lock('n').acquire()
  await eventually(async () => (await collected.total('waiting')) === 1, 'it waits')
  expect(await collected.series('contentions')).toMatchObject([{ value: 1 }])
  await lease.release()
  await (await next).release()
})

test('durations are seconds, and other units are told in braces', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  await holdfast.lock('n').using(nothing)
  const units = [...(await collected.metrics())].map(([name, { unit }]) => [name, unit])
  expect(units).toContainEqual(['wait_time', 's'])
  for (const [name, unit = ''] of units) expect(`${name ?? ''} ${unit}`).toMatch(/ (s|\{[a-z]+\})$/)
})

test('a call that has to wait counts as waiting until it ends', async () => {
  const collected = new Collected()
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  const lock = holdfast.lock('n')
  const lease = await lock.acquire()
  const controller = new AbortController()
  const [patient, aborted, brief] = [
    lock.acquire(),
    lock.acquire({ signal: controller.signal }),
    lock.tryAcquire({ waitTime: 50 }),
  ]
  await clock.advance(0)
  expect(await collected.total('waiting')).toBe(3)
  expect(await collected.total('contentions')).toBe(3)
  await clock.advance(50)
  expect(await brief).toBeNull()
  controller.abort(new Error('enough'))
  await expect(aborted).rejects.toThrow('enough')
  expect(await collected.total('waiting')).toBe(1)
  await lease.release()
  await (await patient).release()
  expect(await collected.total('waiting')).toBe(0)
  for (const [outcome, count] of Object.entries({ granted: 2, timeout: 1, aborted: 1 }))
    expect(await collected.total('wait_time', { outcome }), outcome).toBe(count)
  expect(await collected.total('wakeups')).toBeGreaterThan(0)
})

test('a loss counts once, with its reason, which was 0 before', async () => {
  const collected = new Collected()
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock })
  const lease = await holdfast.lock('n').acquire({ leaseTime: 1_000 })
  lease.signal.addEventListener('abort', nothing)
  expect(await collected.series('losses', { reason: 'expired' })).toMatchObject([{ value: 0 }])
  expect(await collected.series('renewals', { outcome: 'failed' })).toMatchObject([{ value: 0 }])
  await clock.advance(1_000)
  expect(await lease.release()).toBe('expired')
  expect(await collected.total('losses')).toBe(1)
  expect(await collected.series('losses', { reason: 'expired' })).toMatchObject([{ value: 1 }])
  expect(await collected.total('held')).toBe(0)
  expect(await collected.series('hold_time')).toMatchObject([
    { attributes: { 'holdfast.outcome': 'lost' }, value: 1 },
  ])
})

test('a loss that only the release finds out counts, too', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const lock = holdfast.lock('n')
  const lease = await lock.acquire()
  await lock.forceRelease()
  expect(await lease.release()).toBe('stolen')
  expect(await collected.total('losses', { reason: 'stolen' })).toBe(1)
})

test('renewals tell how much time was left', async () => {
  const collected = new Collected()
  const clock = new ManualClock()
  const holdfast = await inMemory({ clock, lockWatchdogTimeout: 9_000 })
  await holdfast.lock('n').using(() => clock.advance(3_500))
  expect(await collected.total('renewals', { outcome: 'ok' })).toBe(1)
  const [slack] = await collected.series('renew.slack')
  expect(slack?.sum).toBeGreaterThan(5)
  expect(slack?.sum).toBeLessThan(6.1)
})

test('a failure tells its code, and nothing of its message', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  await holdfast.semaphore('secret').acquire().catch(nothing)
  const [series] = await collected.series('wait_time', { outcome: 'failed' })
  expect(series?.attributes['error.type']).toBe('HOLDFAST_NOT_INITIALISED')
  expect(JSON.stringify(series)).not.toContain('secret')
})

test('nested uses are one hold', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const lock = holdfast.lock('n')
  const { read, write } = holdfast.readWriteLock('rw')
  await lock.using(async () => {
    await lock.using(async () => {
      expect(await collected.total('held')).toBe(1)
    })
    expect(await collected.total('held')).toBe(1)
  })
  expect(await collected.total('hold_time')).toBe(1)
  await write.using(() => read.using(nothing))
  expect(await collected.total('held')).toBe(0)
  expect(await collected.total('hold_time')).toBe(3)
})

test('locks over several count as one', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const others = await Promise.all([inMemory(), inMemory(), inMemory()])
  const { read } = holdfast.readWriteLock('only')
  const groups = [
    holdfast.multiLock([holdfast.lock('a'), holdfast.mutex('b')]),
    holdfast.multiLock([read]),
    holdfast.redLock('red', others),
    holdfast.redLock('red', [holdfast]),
  ]
  for (const group of groups) {
    const lease = await group.acquire()
    expect(await collected.total('held')).toBe(1)
    await lease.release()
    expect(await collected.total('held')).toBe(0)
  }
  expect(await collected.total('hold_time')).toBe(groups.length)
  expect(await collected.total('acquisitions')).toBe(groups.length)
})

test('who leads is told without names', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  await holdfast.leader('n').run(async () => {
    expect(await collected.total('held', { 'lock.type': 'leader' })).toBe(1)
  })
  expect(await collected.total('held', { 'lock.type': 'leader' })).toBe(0)
})

test('permits are held, and a latch is not', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const permits = await holdfast.semaphore('s', { permits: 3 }).acquire(2)
  const leased = await holdfast.permitSemaphore('p', { permits: 3 }).acquire(2)
  await holdfast.countDownLatch('l').wait()
  expect(await collected.total('acquisitions')).toBe(3)
  expect(await collected.total('held')).toBe(2)
  await Promise.all([permits.release(), leased.release()])
  expect(await collected.total('held')).toBe(0)
})

test('without names there are no more series than types and outcomes, whatever locks are called', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  await holdfast.lock('first').using(nothing)
  const before = [...(await collected.metrics()).values()].flatMap(({ series }) => series).length
  for (let i = 0; i < 100; i++) await holdfast.lock(`user "${i}"\n{}=,`).using(nothing)
  const after = [...(await collected.metrics()).values()].flatMap(({ series }) => series)
  expect(after).toHaveLength(before)
  expect(JSON.stringify(after)).not.toContain('user')
})

test('names are told as they are, or as a function says', async () => {
  const all = new Collected({ names: true })
  const some = new Collected({
    names: (name) => (name.startsWith('orders:') ? 'orders' : undefined),
  })
  const holdfast = await inMemory()
  for (const name of ['orders:1', 'orders:2', '__proto__']) await holdfast.lock(name).using(nothing)
  const labels = async (collected: Collected) =>
    (await collected.series('acquisitions')).map(({ attributes, value }) => [
      attributes['holdfast.lock.name'],
      value,
    ])
  expect(await labels(all)).toEqual([
    ['orders:1', 1],
    ['orders:2', 1],
    ['__proto__', 1],
  ])
  expect(await labels(some)).toEqual([
    ['orders', 2],
    [undefined, 1],
  ])
})

test('neither a label function nor a meter that throws disturbs a lock, or what else is counted', async () => {
  const broken = (): never => {
    throw new Error('broken')
  }
  const collected = new Collected({ names: broken })
  const meter = { createHistogram: broken } as unknown as Meter
  onTestFinished(observeLocks({ meter, tracer: false }))
  const holdfast = await inMemory()
  expect(await holdfast.lock('n').using(() => 'done')).toBe('done')
  expect(await collected.total('acquisitions')).toBe(1)
})

test('a label function may change its mind while a lock is held', async () => {
  let label = 'before'
  const collected = new Collected({ names: () => label })
  const holdfast = await inMemory()
  const lease = await holdfast.lock('n').acquire()
  label = 'after'
  await lease.release()
  expect((await collected.series('held')).map(({ value }) => value)).toEqual([0])
})

test('after the end nothing counts, and nothing is held or waits any more', async () => {
  const collected = new Collected()
  const holdfast = await inMemory()
  const lock = holdfast.lock('n')
  const lease = await lock.acquire()
  const next = lock.acquire()
  await eventually(async () => (await collected.total('waiting')) === 1, 'it waits')
  collected.stop()
  collected.stop()
  expect([await collected.total('held'), await collected.total('waiting')]).toEqual([0, 0])
  await lease.release()
  await (await next).release()
  expect([await collected.total('held'), await collected.total('acquisitions')]).toEqual([0, 1])
})

test('what was held before is not missed', async () => {
  const holdfast = await inMemory()
  const lease = await holdfast.lock('n').acquire()
  const collected = new Collected()
  await lease.release()
  expect(await collected.total('held')).toBe(0)
})

test('another subscriber receives the same events as the metrics', async () => {
  const collected = new Collected()
  const heard: object[] = []
  const listener = (event: unknown): void => {
    heard.push(event as object)
  }
  subscribe('holdfast:release', listener)
  onTestFinished(() => {
    unsubscribe('holdfast:release', listener)
  })
  const holdfast = await inMemory()
  await holdfast.lock('n').using(nothing)
  expect(heard.map((event) => Object.keys(event))).toEqual([
    ['lock', 'owner', 'outcome', 'held', 'type', 'engine'],
  ])
  expect(heard[0]).toHaveProperty('type', 'lock')
  expect(await collected.total('hold_time')).toBe(1)
})

test('events do not pile up while nobody looks', async () => {
  const recorded: number[] = []
  const meter = new MeterProvider().getMeter('test')
  const createHistogram = meter.createHistogram.bind(meter)
  meter.createHistogram = (...args) => {
    const histogram = createHistogram(...args)
    histogram.record = (value) => recorded.push(value)
    return histogram
  }
  onTestFinished(observeLocks({ meter, tracer: false }))
  const holdfast = await inMemory()
  for (let i = 0; i < 200; i++) await holdfast.lock('n').using(nothing)
  // Two of each lock, but for those of the last hundred events.
  expect(recorded.length).toBeGreaterThan(300)
})

test('events of the first release, which do not tell what they are about, are left out', async () => {
  const collected = new Collected()
  const event = { lock: 'n', owner: 'o', waited: 1, holdCount: 1 }
  channel('holdfast:acquire:granted').publish(event)
  expect(await collected.total('acquisitions')).toBe(0)
})

test('the global provider may be set after the call', async () => {
  const stop = observeLocks()
  const provider = new MeterProvider()
  onTestFinished(async () => {
    stop()
    metrics.disable()
    await provider.shutdown()
  })
  let asked = ''
  metrics.setGlobalMeterProvider({
    getMeter: (name) => {
      asked = name
      return provider.getMeter(name)
    },
  })
  const holdfast = await inMemory()
  await holdfast.lock('n').using(nothing)
  expect(asked).toBe('holdfast')
})

test.each<[object, string]>([
  [{ name: true }, "Unknown key 'name' in options of observeLocks; known are meter, tracer, names"],
  [{ meter: {} }, 'meter must be a Meter (from getMeter()) or false, but is an object'],
  [{ meter: true }, 'meter must be a Meter (from getMeter()) or false, but is true'],
  [{ tracer: null }, 'tracer must be a Tracer (from getTracer()) or false, but is null'],
  [{ names: 'orders' }, 'names must be a boolean or a function, but is the string "orders"'],
])('refuses %o', (options, message) => {
  expect(() => observeLocks(options as ObserveOptions)).toThrow(new TypeError(message))
})
