/** Work that a callback gives back and that has not begun: it would run after the release. */
import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { runInThisContext } from 'node:vm'
import { defer, lastValueFrom, Subject } from 'rxjs'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { Holdfast, type HoldfastOptions } from '../../../src/index.js'

const warned: string[] = []
const opened: Holdfast[] = []

beforeEach(() => {
  vi.spyOn(process, 'emitWarning').mockImplementation((message: unknown, options: unknown) => {
    warned.push(`${(options as { code: string }).code}: ${String(message)}`)
  })
})
afterEach(async () => {
  warned.length = 0
  for (const holdfast of opened.splice(0)) await holdfast.close({ drain: 0 })
})

async function open(options: HoldfastOptions = {}): Promise<Holdfast> {
  const holdfast = await Holdfast.connect('memory:', options)
  opened.push(holdfast)
  return holdfast
}

/** All that runs a callback. */
const OBJECTS: Record<string, (holdfast: Holdfast) => { using<T>(work: () => T): Promise<Awaited<T>> }> = {
  'a lock': (holdfast) => holdfast.lock('route'),
  'a mutex': (holdfast) => holdfast.mutex('route'),
  'a read lock': (holdfast) => holdfast.readWriteLock('route').read,
  'a multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('a'), holdfast.lock('route')]),
  'permits that are leased': (holdfast) => holdfast.permitSemaphore('route', { permits: 2 }),
  'bare permits': (holdfast) => holdfast.semaphore('route', { permits: 2 }),
}

describe.each(Object.entries(OBJECTS))('under %s', (_, make) => {
  test('an Observable is an error, if wanted: nothing runs without the lock', async () => {
    const holdfast = await open({ lazyResults: 'error' })
    let ran = false
    const next = () =>
      defer(() => {
        ran = true
        return Promise.resolve('an answer')
      })
    const object = make(holdfast)
    await expect(object.using(() => next())).rejects.toThrow(
      /'.*route.*' returned an Observable.*lastValueFrom.*The callback: \(\) => next\(\)/,
    )
    expect(ran).toBe(false)
    expect(holdfast.stats().held).toBe(0)
    expect(await object.using(() => lastValueFrom(next()))).toBe('an answer')
    expect(warned).toEqual([])
  })
})

test('by default a warning tells of it, once for each callback, and the result is given back', async () => {
  const lock = (await open()).lock('route')
  const once = () => lock.using(() => defer(() => Promise.resolve('an answer')))
  for (let i = 0; i < 3; i++) expect(await lastValueFrom(await once())).toBe('an answer')
  expect(warned).toEqual([expect.stringMatching(/^HOLDFAST_LAZY_RESULT: .*'route'/) as string])
  await lock.tryUsing(() => defer(() => Promise.resolve('another')))
  expect(warned).toHaveLength(2)
})

/** Two places of a program of its own for each object, since every place is told of once. */
const TWO_PLACES = `({
  pay: async (object, next) => await object.using(() => next.handle()),
  ship: async (object, next) => await object.using(() => next.handle()),
})`

test.each(Object.entries(OBJECTS))('under %s, two places with the same words are two', async (name, make) => {
  const holdfast = await open()
  const next = { handle: () => defer(() => Promise.resolve('an answer')) }
  const filename = `/program/${encodeURIComponent(name)}.js`
  const places = runInThisContext(TWO_PLACES, { filename }) as Record<
    'pay' | 'ship',
    (object: unknown, given: typeof next) => Promise<unknown>
  >
  for (const place of ['pay', 'ship', 'pay', 'ship'] as const) await places[place](make(holdfast), next)
  expect(warned.map((text) => text.slice(text.indexOf('The callback:')))).toEqual([
    expect.stringMatching(/^The callback: \(\) => next\.handle\(\), at .*pay .*program.*:2:/) as string,
    expect.stringMatching(/^The callback: \(\) => next\.handle\(\), at .*ship .*program.*:3:/) as string,
  ])
})

test('on a busy path, where not every place is noted, once for each callback', async () => {
  const lock = (await open()).lock('route')
  for (let i = 0; i < 100; i++) await lock.using(() => defer(() => Promise.resolve('busy')))
  expect(warned).toHaveLength(1)
})

const later = async function* (): AsyncGenerator<number> {
  yield await Promise.resolve(1)
}
const sooner = function* (): Generator<number> {
  yield 1
}
const file = () => createReadStream(new URL(import.meta.url))

test.each<[string, () => unknown]>([
  ['an async iterator', () => later()],
  ['a generator', () => sooner()],
  ['a stream', () => file()],
  ['an async iterator', () => new Blob(['text']).stream()],
])('%s has not begun', async (kind, work) => {
  const lock = (await open({ lazyResults: 'error' })).lock('route')
  let given: unknown
  const seen = lock.using(() => (given = work()))
  await expect(seen).rejects.toThrow(`returned ${kind}, whose work starts only when it is consumed`)
  if (given instanceof Readable) given.destroy()
})

test.each<[string, () => unknown]>([
  ['a number', () => 5],
  ['null', () => null],
  ['an array and its values', () => [1, 2].values()],
  ['an object that knows no other names', () => expect(5)],
  ['a map', () => new Map([[1, 2]])],
  ['a function', () => later],
  ['a subject, which may be told things at any time', () => new Subject()],
  [
    'a stream that was read',
    async () => {
      const stream = file()
      await text(stream)
      return stream
    },
  ],
  ['a stream that is being read', () => file().on('data', () => undefined)],
])('%s may be given back', async (_, work) => {
  const lock = (await open({ lazyResults: 'error' })).lock('route')
  const result = await lock.using(() => work())
  expect(await lock.using(() => result)).toBe(result)
  expect(warned).toEqual([])
})

test('the option takes two words', async () => {
  await expect(open({ lazyResults: true as never })).rejects.toThrow(
    "lazyResults must be 'warn' or 'error', but is true",
  )
})
