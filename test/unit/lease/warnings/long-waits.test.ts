/** What a program is told of calls that wait for long, or for each other. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Holdfast, ManualClock, type DiagnosisEvent, type HoldfastOptions } from '../../../../src/index.js'
import { eventLoopTurns } from '../../../contract/concurrency.js'
import { watched } from '../../../support/staged-engine.js'

const warnings: { readonly code: string; readonly message: string }[] = []
const diagnoses: DiagnosisEvent[] = []
const opened: Holdfast[] = []
let clock = new ManualClock()
let store = 0
const hear = (event: unknown): void => {
  diagnoses.push(event as DiagnosisEvent)
}

beforeEach(() => {
  clock = new ManualClock()
  store += 1
  subscribe('holdfast:diagnosis', hear)
  vi.spyOn(process, 'emitWarning').mockImplementation((message: unknown, options: unknown) => {
    warnings.push({ code: (options as { code: string }).code, message: String(message) })
  })
})

afterEach(async () => {
  vi.restoreAllMocks()
  unsubscribe('holdfast:diagnosis', hear)
  for (const holdfast of opened.splice(0)) await holdfast.close({ drain: 0 })
  warnings.length = 0
  diagnoses.length = 0
})

/** Several of them are several processes to each other. */
async function open(options: HoldfastOptions = {}): Promise<Holdfast> {
  const holdfast = await Holdfast.connect(`memory:long waits ${store}`, { clock, ...options })
  opened.push(holdfast)
  return holdfast
}

const PLACE = /long-waits\.test\.[jt]s:\d+:\d+/g

type Call = (holdfast: Holdfast) => Promise<unknown>

/** How an object is held, how it is waited for, and what is told of it. */
const objects: readonly (readonly [string, Call, Call, RegExp])[] = [
  [
    'lock',
    (h) => h.lock('a').using(forEver),
    (h) => h.lock('a').acquire(),
    /lock 'a' .* it is held by \S+:\d+, .*\(TTL \d+ ms\)/,
  ],
  [
    'mutex',
    (h) => h.mutex('b').using(forEver),
    (h) => h.mutex('b').using(() => 0),
    /lock 'b' .* it is held by/,
  ],
  [
    'fair lock',
    (h) => h.fairLock('c').using(forEver),
    (h) => h.fairLock('c').acquire(),
    /lock 'c' .* it is held by/,
  ],
  [
    'spin lock',
    (h) => h.spinLock('d').using(forEver),
    (h) => h.spinLock('d').acquire(),
    /lock 'd' .* it is held by/,
  ],
  [
    'reader',
    (h) => h.readWriteLock('e').write.using(forEver),
    (h) => h.readWriteLock('e').read.acquire(),
    /lock 'e' .* it is held by (?!nobody)/,
  ],
  [
    'writer',
    (h) => h.readWriteLock('f').read.using(forEver),
    (h) => h.readWriteLock('f').write.acquire(),
    /lock 'f' .* it is held by (?!nobody)/,
  ],
  [
    'multi-lock',
    (h) => h.multiLock([h.lock('g'), h.lock('h')]).using(forEver),
    (h) => h.multiLock([h.lock('g'), h.lock('h'), h.lock('free')]).acquire(),
    /lock 'g \+ h \+ free' .*: it needs 'g', which is held by \S+:\d+, .*\(TTL \d+ ms\); and 'h', which is held by \S+:\d+, .*\(TTL \d+ ms\)\. /,
  ],
  [
    'red lock',
    (h) => h.redLock('i', [h]).using(forEver),
    (h) => h.redLock('i', [h]).acquire(),
    /lock 'i' .*: it needs 'i', which is held by \S+:\d+, .*\(TTL \d+ ms\)\. /,
  ],
  [
    'permit semaphore',
    (h) => h.permitSemaphore('j', { permits: 1 }).using(forEver),
    (h) => h.permitSemaphore('j').acquire(),
    /semaphore 'j' .* it has 0 permits available and 1 acquired \(holdfast.locks\(\) lists the holders\), and the call needs 1/,
  ],
  [
    'semaphore',
    (h) => h.semaphore('k', { permits: 3 }).using(forEver),
    (h) => h.semaphore('k').acquire(3),
    /semaphore 'k' .* it has 2 permits available, and the call needs 3/,
  ],
  [
    'latch',
    (h) => h.countDownLatch('l').trySetCount(3),
    (h) => h.countDownLatch('l').wait(),
    /latch 'l' .* it still has a count of 3/,
  ],
]

const forEver = (): Promise<never> => new Promise(() => undefined)

describe('a call that has waited for 30 s', () => {
  it.each(objects)(
    '%s: tells once whom it waits for, and where it was called',
    async (_name, hold, wait, text) => {
      const [holder, waiter] = [await open(), await open()]
      hold(holder).catch(() => undefined)
      await eventLoopTurns()
      const waiting = watched(wait(waiter))
      await clock.advance(29_000)
      expect(warnings).toEqual([])
      await clock.advance(3_000)
      expect(warnings).toMatchObject([
        { code: 'HOLDFAST_LONG_WAIT', message: expect.stringMatching(text) as string },
      ])
      expect(warnings[0]?.message).toMatch(/for 3[01] s at .*long-waits\.test/)
      expect(diagnoses).toContainEqual(
        expect.objectContaining({ kind: 'long-wait', message: warnings[0]?.message }),
      )
      await clock.advance(120_000)
      expect(warnings).toHaveLength(1)
      expect(waiting.settled).toBe(false)
    },
  )

  it('tells what the call runs under: whoever has the lock may wait for that', async () => {
    const [one, other] = [await open(), await open()]
    await other.lock('second').acquire()
    one
      .lock('first')
      .using(() => one.lock('second').acquire())
      .catch(() => undefined)
    await clock.advance(32_000)
    const told = warnings.filter(({ code }) => code === 'HOLDFAST_LONG_WAIT')
    expect(told).toHaveLength(1)
    expect(told[0]?.message).toContain(
      "The caller holds 'first'. If the holder of 'second' is waiting for that",
    )
  })

  it('names the place where this process took the lock', async () => {
    const [holder, waiter] = [await open(), await open()]
    await holder.lock('own').acquire()
    watched(waiter.lock('own').acquire())
    await clock.advance(32_000)
    const told = warnings.filter(({ code }) => code === 'HOLDFAST_LONG_WAIT')
    expect(told).toHaveLength(1)
    expect(told[0]?.message).toContain('which is this process at')
    expect(new Set(told[0]?.message.match(PLACE)).size).toBe(2)
  })

  it('speaks for the others that wait for the same', async () => {
    const [holder, waiter] = [await open(), await open()]
    holder
      .lock('crowd')
      .using(forEver)
      .catch(() => undefined)
    await eventLoopTurns()
    for (let i = 0; i < 50; i++) watched(waiter.lock('crowd').acquire())
    await clock.advance(100_000)
    expect(warnings).toHaveLength(1)
    expect(warnings[0]?.message).toContain('(50 calls in this process)')
  })

  it('waits for as long as the option longWait says, and 0 is never', async () => {
    const holder = await open()
    holder
      .lock('option')
      .using(forEver)
      .catch(() => undefined)
    await eventLoopTurns()
    const [quick, silent] = [await open({ longWait: 500 }), await open({ longWait: 0 })]
    watched(silent.lock('option').acquire())
    await clock.advance(200_000)
    expect(warnings).toEqual([])
    watched(quick.lock('option').acquire())
    await clock.advance(1_100)
    expect(warnings).toMatchObject([{ code: 'HOLDFAST_LONG_WAIT' }])
  })

  it('says nothing once it has what it waited for, and leaves no timer', async () => {
    const [holder, waiter] = [await open(), await open()]
    const lease = await holder.lock('calm').acquire()
    const waiting = watched(waiter.lock('calm').using(() => 'done'))
    await clock.advance(10_000)
    await lease.release()
    await clock.advance(60_000)
    expect(waiting.value).toBe('done')
    expect(warnings).toEqual([])
  })
})

it('a call that waited in vain has seen its holder for all that time, however old the last word of that one is', async () => {
  const [holder, waiter] = [await open({ identity: { name: 'billing' } }), await open()]
  await holder.lock('seen').acquire()
  const waiting = watched(waiter.lock('seen').acquire({ waitTime: 29_000 }))
  await clock.advance(30_000)
  expect(String(waiting.error)).toMatch(/held by billing@.*, for at least 29 s \(owner /)
})

it.each([-1, NaN, '30'])('longWait: %j is refused', async (longWait) => {
  await expect(open({ longWait } as HoldfastOptions)).rejects.toThrow(/^longWait must be .*, but is /)
})

describe('calls that wait for themselves', () => {
  it('two that take two locks in opposite order are told of soon, with both places', async () => {
    const holdfast = await open()
    const both = (first: string, second: string): Promise<unknown> =>
      holdfast.lock(first).using(async () => {
        await eventLoopTurns()
        return holdfast.lock(second).using(() => 0)
      })
    const one = watched(both('order', 'stock'))
    const other = watched(
      holdfast.lock('stock').using(async () => {
        await eventLoopTurns()
        await holdfast.lock('order').acquire()
      }),
    )
    await clock.advance(2_500)
    expect([one.settled, other.settled]).toEqual([false, false])
    expect(warnings).toMatchObject([{ code: 'HOLDFAST_SELF_WAIT' }])
    const message = warnings[0]?.message ?? ''
    expect(message).toMatch(/'stock' at .* while holding 'order'/)
    expect(message).toMatch(/'order' at .* while holding 'stock'/)
    expect(new Set(message.match(PLACE)).size).toBe(2)
    expect(diagnoses).toContainEqual(expect.objectContaining({ kind: 'self-wait', message }))
    await clock.advance(60_000)
    expect(warnings).toHaveLength(1)
  })

  it('three in a circle are, too; those in one order are not', async () => {
    const holdfast = await open()
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((name) => holdfast.lock(name))
    const nest = (outer = a, inner = b): unknown =>
      watched(
        (outer ?? holdfast.lock('a')).using(async () => {
          await eventLoopTurns()
          await inner?.using(forEver)
        }),
      )
    nest(c, d)
    nest(a, c)
    nest(b, c)
    await clock.advance(5_000)
    expect(warnings).toEqual([])
    nest(d, a)
    await clock.advance(5_000)
    // d is held by the callback that c waits in, so that nobody has it here.
    expect(warnings).toEqual([])
    const [x, y, z] = ['x', 'y', 'z'].map((name) => holdfast.lock(name))
    nest(x, y)
    nest(y, z)
    nest(z, x)
    await clock.advance(5_000)
    expect(warnings).toMatchObject([{ code: 'HOLDFAST_SELF_WAIT' }])
    expect(warnings[0]?.message.match(/ while holding '/g)).toHaveLength(3)
  })

  it('multiLock.acquire() twice', async () => {
    const holdfast = await open({ lockWatchdogTimeout: 3_000 })
    const both = holdfast.multiLock([holdfast.lock('m1'), holdfast.lock('m2')])
    await both.acquire()
    watched(both.acquire())
    await clock.advance(5_000)
    expect(warnings).toMatchObject([{ code: 'HOLDFAST_SELF_WAIT' }])
    expect(new Set(warnings[0]?.message.match(PLACE)).size).toBe(2)
  })

  it.each(['permitSemaphore', 'semaphore'] as const)('nested permits of one %s', async (kind) => {
    const holdfast = await open({ lockWatchdogTimeout: 3_000 })
    const pages: { using(callback: () => Promise<void>): Promise<unknown> } = holdfast[kind](
      `pages of ${kind}`,
      { permits: 2 },
    )
    const crawl = (depth: number): Promise<unknown> =>
      pages.using(async () => {
        if (depth > 0) await Promise.all([crawl(depth - 1), crawl(depth - 1)])
      })
    watched(crawl(3))
    await clock.advance(20_000)
    expect(warnings[0]).toMatchObject({ code: 'HOLDFAST_SELF_WAIT' })
    expect(warnings[0]?.message).toMatch(/^Waiting for semaphore 'pages of /)
    expect(new Set(warnings[0]?.message.match(PLACE)).size).toBeGreaterThan(0)
  })

  it.each(['permitSemaphore', 'semaphore'] as const)(
    'acquire() of the last permit of a %s twice',
    async (kind) => {
      const holdfast = await open({ lockWatchdogTimeout: 3_000 })
      const seat: { acquire(): Promise<unknown> } = holdfast[kind](`seat of ${kind}`, { permits: 1 })
      await seat.acquire()
      watched(seat.acquire())
      await clock.advance(20_000)
      expect(warnings).toMatchObject([{ code: 'HOLDFAST_SELF_WAIT' }])
      expect(new Set(warnings[0]?.message.match(PLACE)).size).toBe(2)
    },
  )

  it('permits that are busy with other work are no reason to warn', async () => {
    const holdfast = await open({ lockWatchdogTimeout: 3_000 })
    const seats = holdfast.permitSemaphore('busy seats', { permits: 2 })
    seats.using(forEver).catch(() => undefined)
    await seats.acquire()
    watched(seats.acquire())
    await clock.advance(20_000)
    expect(warnings).toEqual([])
  })
})

describe('what acquire() took and nobody looks at or releases', () => {
  const objects: readonly (readonly [string, Call])[] = [
    ['a lock', (holdfast) => holdfast.lock('left').acquire()],
    ['a multi-lock', (holdfast) => holdfast.multiLock([holdfast.lock('x1'), holdfast.lock('x2')]).acquire()],
    ['a permit', (holdfast) => holdfast.permitSemaphore('left permit', { permits: 1 }).acquire()],
    ['a bare permit', (holdfast) => holdfast.semaphore('left seat', { permits: 1 }).acquire()],
  ]
  it.each(objects)('%s: is told of once, with its place, while it is held', async (_name, take) => {
    await take(await open())
    await clock.advance(290_000)
    expect(warnings).toEqual([])
    await clock.advance(80_000)
    expect(warnings).toMatchObject([{ code: 'HOLDFAST_LEFT_OPEN' }])
    expect(warnings[0]?.message).toMatch(PLACE)
    expect(diagnoses).toContainEqual(
      expect.objectContaining({ kind: 'left-open', message: warnings[0]?.message }),
    )
    await clock.advance(900_000)
    expect(warnings).toHaveLength(1)
  })

  it('but not while its holder looks at it, or has its signal, or works in a callback', async () => {
    const holdfast = await open()
    const looked = await holdfast.lock('looked').acquire()
    const listened = await holdfast.lock('listened').acquire()
    const group = await holdfast.multiLock([holdfast.lock('g1'), holdfast.lock('g2')]).acquire()
    expect([listened.signal.aborted, group.signal.aborted]).toEqual([false, false])
    holdfast
      .lock('works')
      .using(forEver)
      .catch(() => undefined)
    for (let i = 0; i < 10; i++) {
      await clock.advance(100_000)
      expect(looked.held).toBe(true)
    }
    expect(warnings).toEqual([])
  })
})
