/** Watches of many keys and releases of many permits: the work grows linearly, up to a stated limit. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { Holdfast, ManualClock } from '../../src/index.js'

const SCANS = ['includes', 'indexOf', 'find', 'findIndex', 'some', 'every', 'filter', 'map', 'slice'] as const

/** Counts the array elements that `work` may visit, and the entries that it reads from or adds to maps and sets. */
async function stepsOf(work: () => Promise<unknown>): Promise<number> {
  let steps = 0
  const restores: (() => void)[] = []
  const count = (prototype: object, name: string | symbol, cost: (self: never) => number): void => {
    const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown
    Reflect.set(prototype, name, function (this: never, ...args: unknown[]) {
      steps += cost(this)
      return Reflect.apply(original, this, args)
    })
    restores.push(() => Reflect.set(prototype, name, original))
  }
  for (const name of SCANS) count(Array.prototype, name, (array: unknown[]) => array.length)
  for (const name of ['get', 'set', 'has']) count(Map.prototype, name, () => 1)
  for (const name of ['add', 'has']) count(Set.prototype, name, () => 1)
  try {
    await work()
    return steps
  } finally {
    for (const restore of restores) restore()
  }
}

async function open() {
  const clock = new ManualClock()
  const holdfast = await Holdfast.connect('memory:', { clock })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return { holdfast, clock }
}

async function stepsOfWatch(size: number): Promise<number> {
  const { holdfast, clock } = await open()
  const keys = Array.from({ length: size }, (_, index) => `key:${String(index)}`)
  const onChange = vi.fn()
  const steps = await stepsOf(async () => {
    await holdfast.watch(keys, { interval: 100, onChange }).ready
    for (const key of keys) await holdfast.mutex(key).acquire()
    await clock.advance(1_000)
  })
  expect(onChange).toHaveBeenCalledTimes(size)
  return steps
}

async function stepsOfRelease(size: number): Promise<number> {
  const { holdfast } = await open()
  const semaphore = holdfast.permitSemaphore('pool', { permits: size })
  return stepsOf(async () => {
    const { ids } = await semaphore.acquire(size)
    expect(await semaphore.tryRelease(ids)).toBe(size)
  })
}

test('the cost of a watch grows linearly with the number of keys', async () => {
  expect((await stepsOfWatch(600)) / (await stepsOfWatch(60))).toBeLessThan(12)
})

test('the cost of releasing permits by id grows linearly with their number', async () => {
  expect((await stepsOfRelease(1_000)) / (await stepsOfRelease(100))).toBeLessThan(12)
})

test('releaseAll() refuses more than 1,000 permit ids', async () => {
  const { holdfast } = await open()
  const ids = Array.from({ length: 1_001 }, (_, index) => index.toString(16).padStart(32, '0'))
  await expect(holdfast.permitSemaphore('pool').releaseAll(ids)).rejects.toThrow(
    /more than 1000 entries, but has 1001/,
  )
})
