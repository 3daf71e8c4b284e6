/** Errors and warnings shorten the input that they quote, wherever it is given. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect, createHoldfast, ManualClock } from '../../src/index.ts'
import { issueTicket } from '../../src/lease/targets/ticket.ts'
import { abbreviate } from '../../src/util/abbreviate.ts'

const LONG = 'x'.repeat(10_000)
const TEXTS = [LONG, `${LONG}\ud800`, `${LONG}\r`, `${LONG}[`, `${LONG}*`, `${LONG}://host`, `memory:${LONG}`]
const OPTION_KEYS = [
  ...[
    'keyPrefix',
    'subscriber',
    'fencingTokens',
    'nesting',
    'resolveFrom',
    'table',
    'replication',
    'defaults',
  ],
  ...[
    'zookeeper',
    'waitTime',
    'within',
    'permits',
    'pattern',
    'notifications',
    'every',
    'at',
    'objects',
    LONG,
  ],
]
const TICKETS = (['store', 'name', 'displayName'] as const).map((field) => {
  const { store, ...names } = { store: 'memory', name: 'a', displayName: 'a', [field]: LONG }
  return issueTicket({ store, target: { type: 'lock', ...names }, leaseMs: 1 }).text
})
const VALUES: readonly unknown[] = [
  10n ** 5_000n,
  ...TICKETS,
  ...TEXTS.flatMap((text) => [text, [text], { pattern: text }, { identity: { name: text } }]),
  ...OPTION_KEYS.map((key) => ({ [key]: LONG })),
]

/** Lists the methods of an object, except `close` and the protected `take`. */
function methodsOf(object: object): string[] {
  const prototype = Object.getPrototypeOf(object) as object | null
  if (prototype === null) return []
  const methods = Object.entries(Object.getOwnPropertyDescriptors(object)).flatMap(([name, { value }]) =>
    typeof value === 'function' && !['constructor', 'close', 'take'].includes(name) ? name : [],
  )
  return [...methods, ...methodsOf(prototype)]
}

test('no call repeats long input in an error or a warning', async () => {
  const clock = new ManualClock()
  const holdfast = await connect('memory:', { clock })
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  const multi = holdfast.multiLock(
    Array.from({ length: 2_000 }, (_, i) => holdfast.lock(`lock:${String(i)}`)),
  )
  const otherLease = await holdfast.lock('other').acquire()
  const multiLease = await multi.acquire()
  const objects: Readonly<Record<string, object>> = {
    functions: {
      connect: (options: never) => connect('memory:', options),
      createHoldfast: (options: never) => createHoldfast('memory:', options),
      otherClock: (text: unknown) =>
        [clock, undefined].map((clock) => createHoldfast(`memory:${String(text)}`, { clock })),
      mappedName: (name: never) => createHoldfast('memory:', { nameMapper: () => '' }).lock(name),
      multiWithin: () => multi.acquire({ within: otherLease }),
      multiRelease: () => (multi as unknown as { release(): unknown }).release(),
      multiDetach: () => multiLease.detach({ leaseTime: 1 }),
    },
    holdfast,
    lock: holdfast.fencedLock('lock'),
    lease: await holdfast.lock('lease').acquire(),
    leader: holdfast.leader('leader'),
    semaphore: holdfast.semaphore('semaphore', { permits: 1 }),
    permits: holdfast.permitSemaphore('permits', { permits: 1 }),
    latch: holdfast.countDownLatch('latch'),
    watch: holdfast.watch('key'),
  }
  const longMessages = new Set<string>()
  let abbreviatedCount = 0
  const record = (source: string, error: unknown): void => {
    const text = String(error)
    if (text.length > 2_000) longMessages.add(`${source}: ${text.slice(0, 60)}`)
    if (/… \(\d+ characters\)/.test(text)) abbreviatedCount += 1
  }
  for (const [name, object] of Object.entries(objects))
    for (const method of methodsOf(object))
      for (const args of VALUES.flatMap((value) => [
        [value],
        [value, () => undefined],
        ['name', value, () => undefined],
        ['name', value],
      ])) {
        const call = async (): Promise<unknown> =>
          await Reflect.apply(Reflect.get(object, method) as () => unknown, object, args)
        call().catch((error: unknown) => record(`${name}.${method}`, error))
      }
  await clock.advance(0)
  await holdfast.close({ drain: 0 })
  for (const [warning] of warn.mock.calls) record('warning', warning)
  expect([...longMessages]).toEqual([])
  expect(abbreviatedCount).toBeGreaterThan(100)
})

test('long text is not cut in the middle of a character', () => {
  expect(abbreviate(`x${'🔒'.repeat(1_000)}`)).toBe(`x${'🔒'.repeat(99)}… (2001 characters)`)
})
