/** The keys, TTLs and messages that each semaphore script leaves, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { Recorder, text, type Step } from '../../../compat/imitation/snapshot.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { evaluate } from './fixture.ts'
import { UNRESERVED } from './arguments.ts'

const COUNTER = 'downloads'
const CHANNEL = 'redisson_sc:{downloads}'
const RECORD_KEY = 'holdfast_request:{downloads}:r1'
const MAX_COUNT = Number.MAX_SAFE_INTEGER

let server: RedisServer
let connection: Raw
let recorder: Recorder

beforeAll(async () => {
  server = await startRedis()
  connection = await raw(server.port)
  recorder = await Recorder.on(connection)
})
afterAll(async () => {
  recorder.close()
  await connection[Symbol.asyncDispose]()
  await server.stop()
})
beforeEach(() => recorder.clear())

function run<Args, R>(
  definition: ScriptDefinition<Args, R>,
  args: Args,
  via: Raw = connection,
): Promise<Step<R>> {
  return recorder.act(async () => definition.decode(await evaluate(via, definition, args)))
}

const commonArgs = {
  semaphore: COUNTER,
  request: RECORD_KEY,
  requestMs: 60_000,
  channel: CHANNEL,
  publish: 'PUBLISH',
}
const acquire = (permits: number, initial = -1, request = RECORD_KEY) =>
  run(scripts.semaphoreAcquire, { ...UNRESERVED, ...commonArgs, permits, initial, request })
const end = (permits: number, via?: Raw) => run(scripts.semaphoreEnd, { ...commonArgs, permits }, via)
const add = (permits: number, initial = 0, via?: Raw) =>
  run(scripts.semaphoreAdd, { ...commonArgs, permits, initial }, via)
const drain = (initial = 0) => run(scripts.semaphoreDrain, { ...commonArgs, initial })
const set = (permits: number, ttlMs = 0, via?: Raw) =>
  run(scripts.semaphoreSet, { ...commonArgs, permits, ttlMs }, via)
const inspect = () => run(scripts.semaphoreInspect, { semaphore: COUNTER })

const seed = (value: number | string) => connection.command('SET', COUNTER, String(value))
// Record the write immediately, so that the recorder knows the exact TTL.
const seedFor = (value: number, ttlMs: number) =>
  recorder.act(() => connection.command('SET', COUNTER, value, 'PX', ttlMs))
const published = (payload: number) => [{ channel: CHANNEL, payload: String(payload) }]
const count = (value: number) => text(value, 'none')
const record = (value: number | string) => text(value, 60_000)

describe('the semaphore/acquire script', () => {
  test('decrements the counter, writes an idempotency record, and publishes nothing', async () => {
    await seed(3)
    expect(await acquire(2)).toEqual({
      reply: { outcome: 'granted', left: '1' },
      keys: { [COUNTER]: count(1), [RECORD_KEY]: record(-2) },
      messages: [],
    })
  })

  test('grants a duplicate request without decrementing again', async () => {
    await seed(3)
    const first = await acquire(2)
    expect(await acquire(2)).toEqual(first)
  })

  test('refreshes the idempotency record for a duplicate request, so that WAIT has a write to confirm', async () => {
    await seed(3)
    await acquire(2)
    const again = await run(scripts.semaphoreAcquire, {
      ...UNRESERVED,
      ...commonArgs,
      permits: 2,
      initial: -1,
      requestMs: 90_000,
    })
    expect(again.keys[RECORD_KEY]).toMatchObject({ ttl: 90_000 })
  })

  test('returns `busy` with the available count and writes nothing', async () => {
    await seed(1)
    expect(await acquire(2)).toEqual({
      reply: { outcome: 'busy', available: '1' },
      keys: { [COUNTER]: count(1) },
      messages: [],
    })
    await seed(-4)
    expect((await acquire(1)).reply).toEqual({ outcome: 'busy', available: '-4' })
  })

  test('returns `uninitialised` for a missing counter, or initialises the counter and publishes the number of permits left', async () => {
    expect(await acquire(1)).toEqual({ reply: { outcome: 'uninitialised' }, keys: {}, messages: [] })
    expect(await acquire(1, 5)).toEqual({
      reply: { outcome: 'granted', left: '4' },
      keys: { [COUNTER]: count(4), [RECORD_KEY]: record(-1) },
      messages: published(4),
    })
  })

  test('initialises the counter and publishes its value even if the caller requests more permits than exist', async () => {
    expect(await acquire(3, 2)).toEqual({
      reply: { outcome: 'busy', available: '2' },
      keys: { [COUNTER]: count(2) },
      messages: published(2),
    })
  })

  test('publishes nothing if it initialises the counter and takes every permit', async () => {
    expect((await acquire(2, 2)).messages).toEqual([])
  })

  test('ignores the initial value if the counter exists', async () => {
    await seed(0)
    expect((await acquire(1, 5)).reply).toEqual({ outcome: 'busy', available: '0' })
  })

  test('returns `dead` and takes nothing for a cancelled request', async () => {
    await seed(3)
    await end(0)
    expect(await acquire(1)).toMatchObject({ reply: { outcome: 'dead' }, keys: { [COUNTER]: count(3) } })
  })

  test('returns exact counts up to 2^53 - 1', async () => {
    await seed(String(MAX_COUNT))
    expect((await acquire(1)).reply).toEqual({ outcome: 'granted', left: String(MAX_COUNT - 1) })
    expect((await inspect()).reply).toEqual({ outcome: 'counted', count: String(MAX_COUNT - 1) })
  })
})

describe('the semaphore/end script', () => {
  test('returns the permits and publishes the new count exactly once', async () => {
    await seed(3)
    await acquire(2)
    expect(await end(2)).toEqual({
      reply: { outcome: 'released' },
      keys: { [COUNTER]: count(3), [RECORD_KEY]: record('ended') },
      messages: published(3),
    })
    expect(await end(2)).toMatchObject({
      reply: { outcome: 'released' },
      keys: { [COUNTER]: count(3) },
      messages: [],
    })
  })

  test("returns the permits even if the acquire's idempotency record has expired", async () => {
    await seed(1)
    expect(await end(2)).toMatchObject({ keys: { [COUNTER]: count(3) }, messages: published(3) })
  })

  test('returns `gone` and does not create a missing counter', async () => {
    await seed(3)
    await acquire(2)
    await connection.command('DEL', COUNTER)
    expect(await end(2)).toEqual({
      reply: { outcome: 'gone' },
      keys: { [RECORD_KEY]: record('gone') },
      messages: [],
    })
    await seed(3)
    expect(await end(2)).toMatchObject({ reply: { outcome: 'gone' }, keys: { [COUNTER]: count(3) } })
  })

  test('returns the permits of a cancelled acquire once, and returns none if the acquire never took effect', async () => {
    await seed(3)
    await acquire(2)
    expect(await end(0)).toMatchObject({
      reply: { outcome: 'released' },
      keys: { [COUNTER]: count(3) },
      messages: published(3),
    })
    expect(await end(0)).toMatchObject({ keys: { [COUNTER]: count(3) }, messages: [] })
    await recorder.clear()
    await seed(3)
    expect(await end(0)).toEqual({
      reply: { outcome: 'marked' },
      keys: { [COUNTER]: count(3), [RECORD_KEY]: record('ended') },
      messages: [],
    })
  })

  test('undoes a cancelled `add` without publishing', async () => {
    await seed(1)
    await add(5)
    expect(await end(0)).toMatchObject({ keys: { [COUNTER]: count(1) }, messages: [] })
  })

  test('publishes 0 instead of a negative count', async () => {
    await seed(-5)
    expect(await end(2)).toMatchObject({ keys: { [COUNTER]: count(-3) }, messages: published(0) })
  })

  test("keeps the counter's TTL", async () => {
    await seedFor(1, 50_000)
    await acquire(1)
    expect((await end(1)).keys[COUNTER]).toEqual(text(1, 50_000))
  })

  test('returns `gone` and keeps the counter if it is already 2^53 - 1', async () => {
    await seed(String(MAX_COUNT))
    expect(await end(1)).toMatchObject({
      reply: { outcome: 'gone' },
      keys: { [COUNTER]: text(String(MAX_COUNT), 'none') },
    })
  })
})

describe('the semaphore/add script', () => {
  test('adds permits, publishes the new count, and ignores a duplicate request', async () => {
    await seed(1)
    expect(await add(2)).toEqual({
      reply: { outcome: 'added' },
      keys: { [COUNTER]: count(3), [RECORD_KEY]: record(2) },
      messages: published(3),
    })
    expect(await add(2)).toMatchObject({
      reply: { outcome: 'added' },
      keys: { [COUNTER]: count(3) },
      messages: [],
    })
  })

  test('creates a missing counter from the initial value, or returns `missing` if no initial value is given', async () => {
    expect(await add(2, 5)).toMatchObject({ keys: { [COUNTER]: count(7) }, messages: published(7) })
    await recorder.clear()
    expect(await add(2, -1)).toEqual({
      reply: { outcome: 'missing' },
      keys: { [RECORD_KEY]: record('missing') },
      messages: [],
    })
    await seed(1)
    expect((await add(2, -1)).reply).toEqual({ outcome: 'missing' })
  })

  test('lets the counter go negative when permits are subtracted, publishes 0, and keeps the TTL', async () => {
    await seedFor(1, 50_000)
    expect(await add(-3)).toMatchObject({ keys: { [COUNTER]: text(-2, 50_000) }, messages: published(0) })
  })

  test('returns `overflow` beyond 2^53 - 1, and gives a duplicate request the same reply', async () => {
    await seed(String(MAX_COUNT))
    expect(await add(1)).toMatchObject({ reply: { outcome: 'overflow' }, messages: [] })
    await seed(1)
    expect(await add(1)).toMatchObject({ reply: { outcome: 'overflow' }, keys: { [COUNTER]: count(1) } })
  })

  test('returns `dead` and adds nothing for a cancelled request', async () => {
    await seed(1)
    await end(0)
    expect(await add(1)).toMatchObject({ reply: { outcome: 'dead' }, keys: { [COUNTER]: count(1) } })
  })
})

describe('the semaphore/drain script', () => {
  test('takes all available permits exactly once, keeps the TTL and publishes nothing', async () => {
    await seedFor(4, 50_000)
    expect(await drain()).toEqual({
      reply: { outcome: 'drained', permits: '4' },
      keys: { [COUNTER]: text(0, 50_000), [RECORD_KEY]: record(-4) },
      messages: [],
    })
    await connection.command('SET', COUNTER, 9)
    expect(await drain()).toMatchObject({
      reply: { outcome: 'drained', permits: '4' },
      keys: { [COUNTER]: count(9) },
    })
  })

  test('takes nothing from a missing or negative counter', async () => {
    expect(await drain()).toEqual({
      reply: { outcome: 'drained', permits: '0' },
      keys: { [RECORD_KEY]: record(0) },
      messages: [],
    })
    await recorder.clear()
    await seed(-2)
    expect(await drain()).toMatchObject({ reply: { permits: '0' }, keys: { [COUNTER]: count(-2) } })
    expect((await drain()).reply).toEqual({ outcome: 'drained', permits: '0' })
  })

  test('initialises a missing counter and then takes all of its permits', async () => {
    expect(await drain(5)).toMatchObject({ reply: { permits: '5' }, keys: { [COUNTER]: count(0) } })
  })

  test('returns `dead` for a cancelled request', async () => {
    await end(0)
    expect((await drain()).reply).toEqual({ outcome: 'dead' })
  })
})

describe('the semaphore/set script', () => {
  test('sets and publishes the count, keeps an existing counter, and gives a duplicate request the same reply', async () => {
    expect(await set(3)).toEqual({
      reply: { outcome: 'set' },
      keys: { [COUNTER]: count(3), [RECORD_KEY]: record('set') },
      messages: published(3),
    })
    expect(await set(3)).toMatchObject({ reply: { outcome: 'set' }, messages: [] })
    await connection.command('DEL', RECORD_KEY)
    expect(await set(9)).toEqual({
      reply: { outcome: 'kept' },
      keys: { [COUNTER]: count(3), [RECORD_KEY]: record('kept') },
      messages: [],
    })
    await connection.command('DEL', COUNTER)
    expect(await set(9)).toMatchObject({ reply: { outcome: 'kept' }, keys: { [RECORD_KEY]: record('kept') } })
  })

  test('sets the requested TTL on the counter', async () => {
    expect((await set(2, 20_000)).keys[COUNTER]).toEqual(text(2, 20_000))
  })

  test('returns `dead` and publishes nothing for a cancelled request', async () => {
    await end(0)
    expect(await set(2)).toMatchObject({ reply: { outcome: 'dead' }, messages: [] })
  })
})

describe('semaphore scripts under adverse conditions', () => {
  const CALLS = [
    ['acquire', () => acquire(1)],
    ['add', () => add(1)],
    ['drain', () => drain()],
    ['set', () => set(1)],
    ['inspect', () => inspect()],
  ] as const

  test.each(CALLS)(
    '%s returns `wrongType` for a value that is not a plain safe integer, and leaves it intact',
    async (_, step) => {
      for (const value of ['', 'x', '1.5', '1e3', ' 1', '+1', '01', '-0', '9007199254740992', '12 ']) {
        await recorder.clear()
        await seed(value)
        expect(await step()).toEqual({
          reply: { outcome: 'wrongType' },
          keys: { [COUNTER]: text(value, 'none') },
          messages: [],
        })
      }
    },
  )

  test.each(CALLS)(
    '%s fails with WRONGTYPE on a key of another type and leaves it intact',
    async (_, step) => {
      await connection.command('RPUSH', COUNTER, 'theirs')
      await expect(step()).rejects.toThrow(/WRONGTYPE/)
      expect((await recorder.act(() => Promise.resolve())).keys).toEqual({
        [COUNTER]: { type: 'list', value: ['theirs'], ttl: 'none' },
      })
    },
  )

  test('take effect and return `unannounced` if the user may not publish', async () => {
    await connection.command('ACL', 'SETUSER', 'quiet', 'on', '>secret', '~*', '+@all', 'resetchannels')
    await using quiet = await raw(server.port)
    await quiet.command('AUTH', 'quiet', 'secret')
    expect(await set(1, 0, quiet)).toMatchObject({
      reply: { outcome: 'unannounced' },
      keys: { [COUNTER]: count(1) },
    })
    await connection.command('DEL', RECORD_KEY)
    expect(await add(2, 0, quiet)).toMatchObject({
      reply: { outcome: 'unannounced' },
      keys: { [COUNTER]: count(3) },
    })
    await connection.command('DEL', RECORD_KEY)
    expect(await end(2, quiet)).toMatchObject({
      reply: { outcome: 'unannounced' },
      keys: { [COUNTER]: count(5) },
    })
  })

  test('release and add permits but refuse to acquire when the server is out of memory', async () => {
    await seed(3)
    await acquire(1)
    await connection.command('SET', 'ballast', 'x'.repeat(2_000_000))
    await connection.command('CONFIG', 'SET', 'maxmemory', '1mb')
    try {
      expect((await end(1)).reply).toEqual({ outcome: 'released' })
      await connection.command('DEL', RECORD_KEY)
      expect((await add(1)).reply).toEqual({ outcome: 'added' })
      expect(await connection.command('GET', COUNTER)).toBe('4')
      await expect(acquire(1, -1, 'holdfast_request:{downloads}:r2')).rejects.toThrow(/OOM/)
      expect(await connection.command('GET', COUNTER)).toBe('4')
    } finally {
      await connection.command('CONFIG', 'SET', 'maxmemory', 0)
    }
  })
})
