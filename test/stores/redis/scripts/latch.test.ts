/** The keys and messages that each count-down latch script leaves, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { hash, Recorder, text, type Step } from '../../../compat/imitation/snapshot.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { evaluate } from './fixture.ts'

const LATCH = 'arrivals'
const CHANNEL = 'redisson_countdownlatch__channel__{arrivals}'
const RECORD_KEY = 'holdfast_request:{arrivals}:r1'
const OTHER = 'holdfast_request:{arrivals}:r2'
const THIRD = 'holdfast_request:{arrivals}:r3'
const ROUND = 'holdfast_request:{arrivals}:round'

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
  latch: LATCH,
  request: RECORD_KEY,
  round: ROUND,
  requestMs: 60_000,
  channel: CHANNEL,
  publish: 'PUBLISH',
}
const set = (value: number, via?: Raw, request = RECORD_KEY) =>
  run(scripts.latchSet, { ...commonArgs, request, count: value, ttlMs: 0, overwrites: 0 }, via)
const countDown = (request = RECORD_KEY, via?: Raw) =>
  run(scripts.latchCountDown, { ...commonArgs, request }, via)
const cancel = (request = RECORD_KEY) => run(scripts.latchCancel, { ...commonArgs, request })
const remove = (via?: Raw, request = RECORD_KEY) => run(scripts.latchDelete, { ...commonArgs, request }, via)
const inspect = (markMs = 0) => run(scripts.latchInspect, { latch: LATCH, round: ROUND, markMs })

const seed = (value: number | string) => connection.command('SET', LATCH, String(value))
const published = (payload: number) => [{ channel: CHANNEL, payload: String(payload) }]
const count = (value: number) => text(value, 'none')
const record = (value: number | string) => text(value, 60_000)
const round = (value: Record<string, string>) => hash(value, 60_000)

describe('the latch/set script', () => {
  test('sets the count and publishes 1 only if the latch has no count yet', async () => {
    expect(await set(2)).toEqual({
      reply: { outcome: 'set' },
      keys: { [LATCH]: count(2), [RECORD_KEY]: record('set'), [ROUND]: round({ id: 'r1' }) },
      messages: published(1),
    })
    expect(await set(2)).toMatchObject({ reply: { outcome: 'set' }, messages: [] })
    await connection.command('DEL', RECORD_KEY)
    expect(await set(9)).toMatchObject({
      reply: { outcome: 'kept' },
      keys: { [LATCH]: count(2) },
      messages: [],
    })
    await connection.command('DEL', LATCH)
    expect(await set(9)).toMatchObject({ reply: { outcome: 'kept' }, keys: { [RECORD_KEY]: record('kept') } })
  })

  test.each([undefined, 0, -3])(
    'leaves no latch key and publishes nothing for a count of zero (previous count: %s)',
    async (value) => {
      if (value !== undefined) await seed(value)
      const zero = { reply: { outcome: 'set' }, keys: { [RECORD_KEY]: record('set') }, messages: [] }
      expect(await set(0)).toEqual(zero)
      expect(await set(0)).toEqual(zero)
      expect(await set(2, connection, OTHER)).toMatchObject({
        reply: { outcome: 'set' },
        keys: { [LATCH]: count(2) },
      })
    },
  )

  test('overwrites a negative count, which Redisson can leave behind', async () => {
    await seed(-3)
    expect(await set(2)).toMatchObject({
      reply: { outcome: 'set' },
      keys: { [LATCH]: count(2) },
      messages: published(1),
    })
    expect((await set(0, connection, OTHER)).reply).toEqual({ outcome: 'kept' })
  })

  test('returns `dead` and sets nothing for a cancelled request', async () => {
    await cancel()
    expect(await set(2)).toEqual({
      reply: { outcome: 'dead' },
      keys: { [RECORD_KEY]: record('ended') },
      messages: [],
    })
  })
})

describe('the latch/count-down script', () => {
  test('decrements the count without publishing, and ignores a duplicate request', async () => {
    await seed(3)
    const first = await countDown()
    expect(first).toEqual({
      reply: { outcome: 'counted', left: '2' },
      keys: { [LATCH]: count(2), [RECORD_KEY]: record(2) },
      messages: [],
    })
    expect(await countDown()).toEqual(first)
  })

  test('deletes the key and publishes 0 at count zero, and ignores a duplicate request', async () => {
    await seed(1)
    expect(await countDown()).toEqual({
      reply: { outcome: 'counted', left: '0' },
      keys: { [RECORD_KEY]: record('open'), [ROUND]: round({ id: 'r1' }) },
      messages: published(0),
    })
    await seed(1)
    expect(await countDown()).toEqual({
      reply: { outcome: 'counted', left: '0' },
      keys: { [LATCH]: count(1), [RECORD_KEY]: record('open'), [ROUND]: round({ id: 'r1' }) },
      messages: [],
    })
  })

  test("stores the ID of the request that last set the latch in the count-down's idempotency record", async () => {
    await set(3, connection, OTHER)
    const first = await countDown()
    expect(first).toMatchObject({
      reply: { outcome: 'counted', left: '2' },
      keys: { [RECORD_KEY]: record('2 r2') },
    })
    expect((await countDown()).reply).toEqual(first.reply)
  })

  test.each([undefined, 0, -3])('returns 0 and publishes nothing if the count is %s', async (value) => {
    if (value !== undefined) await seed(value)
    expect(await countDown()).toEqual({
      reply: { outcome: 'counted', left: '0' },
      keys: { [RECORD_KEY]: record('open') },
      messages: [],
    })
  })

  test('returns `dead` and keeps the count for a cancelled request', async () => {
    await seed(2)
    await cancel()
    expect(await countDown()).toMatchObject({ reply: { outcome: 'dead' }, keys: { [LATCH]: count(2) } })
  })
})

describe('the latch/cancel script', () => {
  test('undoes a count-down exactly once', async () => {
    await seed(3)
    await countDown()
    expect(await cancel()).toEqual({
      reply: { outcome: 'undone' },
      keys: { [LATCH]: count(3), [RECORD_KEY]: record('ended'), [ROUND]: round({ undone: '1' }) },
      messages: [],
    })
    expect(await cancel()).toMatchObject({ reply: { outcome: 'marked' }, keys: { [LATCH]: count(3) } })
  })

  test('undoes several count-downs that were made since the latch was last set', async () => {
    await set(5, connection, OTHER)
    await connection.command('DEL', OTHER)
    await countDown()
    await countDown(OTHER)
    expect((await cancel()).reply).toEqual({ outcome: 'undone' })
    expect(await cancel(OTHER)).toMatchObject({
      reply: { outcome: 'undone' },
      keys: { [LATCH]: count(5), [ROUND]: round({ id: 'r2', undone: '2' }) },
    })
  })

  test.each([1, 2, 9])(
    'leaves the count unchanged if the latch was deleted and set again to %i after the count-down',
    async (value) => {
      await seed(3)
      await countDown()
      await remove(connection, OTHER)
      await seed(value)
      const spared = { reply: { outcome: 'marked' }, keys: { [LATCH]: count(value) } }
      expect(await cancel()).toMatchObject(spared)
      await recorder.clear()
      await set(3, connection, OTHER)
      await countDown()
      await connection.command('DEL', LATCH)
      await set(value, connection, THIRD)
      expect(await cancel()).toMatchObject(spared)
    },
  )

  test('undoes nothing after another client has set a higher count', async () => {
    await seed(3)
    await countDown()
    await seed(3)
    expect(await cancel()).toMatchObject({ reply: { outcome: 'marked' }, keys: { [LATCH]: count(3) } })
  })

  test('undoes nothing once the latch has opened', async () => {
    await seed(2)
    await countDown()
    await countDown(OTHER)
    expect((await cancel()).reply).toEqual({ outcome: 'marked' })
    await recorder.clear()
    await seed(1)
    await countDown()
    await seed(5)
    expect(await cancel()).toMatchObject({ reply: { outcome: 'marked' }, keys: { [LATCH]: count(5) } })
  })
})

describe('the latch/delete script', () => {
  test('deletes the latch and publishes 0, and ignores a duplicate request after the latch is set again', async () => {
    await seed(3)
    expect(await remove()).toEqual({
      reply: { outcome: 'deleted' },
      keys: { [RECORD_KEY]: record('deleted'), [ROUND]: round({ id: 'r1' }) },
      messages: published(0),
    })
    await seed(2)
    expect(await remove()).toMatchObject({
      reply: { outcome: 'deleted' },
      keys: { [LATCH]: count(2) },
      messages: [],
    })
  })

  test('returns `missing` and publishes nothing if the latch does not exist', async () => {
    expect(await remove()).toEqual({
      reply: { outcome: 'missing' },
      keys: { [RECORD_KEY]: record('missing') },
      messages: [],
    })
    expect((await remove()).reply).toEqual({ outcome: 'missing' })
  })

  test('returns `dead` and keeps the latch for a cancelled request', async () => {
    await seed(2)
    await cancel()
    expect(await remove()).toMatchObject({ reply: { outcome: 'dead' }, keys: { [LATCH]: count(2) } })
  })
})

test('inspect leaves an expiring mark only for a waiter, and only beside a closed latch', async () => {
  expect((await inspect(60_000)).keys).toEqual({})
  await seed(2)
  expect((await inspect()).keys).toEqual({ [LATCH]: count(2) })
  expect((await inspect(60_000)).keys).toEqual({ [LATCH]: count(2), [ROUND]: hash({ seen: '1' }, 60_000) })
})

describe('latch scripts under adverse conditions', () => {
  const CALLS = [
    ['set', () => set(1)],
    ['count-down', () => countDown()],
    ['delete', () => remove()],
    ['inspect', () => inspect()],
  ] as const

  test.each(CALLS)('%s returns `wrongType` for a non-integer value and leaves it intact', async (_, step) => {
    await seed('1.5')
    expect(await step()).toEqual({
      reply: { outcome: 'wrongType' },
      keys: { [LATCH]: text('1.5', 'none') },
      messages: [],
    })
  })

  test.each(CALLS)(
    '%s fails with WRONGTYPE on a key of another type and leaves it intact',
    async (_, step) => {
      await connection.command('HSET', LATCH, 'colour', 'red')
      await expect(step()).rejects.toThrow(/WRONGTYPE/)
      expect(await connection.command('HGET', LATCH, 'colour')).toBe('red')
    },
  )

  test('take effect and return `unannounced` if the user may not publish', async () => {
    await connection.command('ACL', 'SETUSER', 'quiet', 'on', '>secret', '~*', '+@all', 'resetchannels')
    await using quiet = await raw(server.port)
    await quiet.command('AUTH', 'quiet', 'secret')
    const refused = { reply: { outcome: 'unannounced' }, messages: [] }
    expect(await set(1, quiet)).toMatchObject(refused)
    expect(await countDown(OTHER, quiet)).toMatchObject(refused)
    expect(await connection.command('EXISTS', LATCH)).toBe(0)
    await seed(1)
    await connection.command('DEL', RECORD_KEY)
    expect(await remove(quiet)).toMatchObject(refused)
  })

  test('`count-down` and `delete` succeed when the server is out of memory', async () => {
    await seed(3)
    await connection.command('SET', 'ballast', 'x'.repeat(2_000_000))
    await connection.command('CONFIG', 'SET', 'maxmemory', '1mb')
    try {
      expect((await countDown(OTHER)).reply).toEqual({ outcome: 'counted', left: '2' })
      expect((await remove()).reply).toEqual({ outcome: 'deleted' })
    } finally {
      await connection.command('CONFIG', 'SET', 'maxmemory', 0)
    }
  })
})

test("the cost of starting a round does not grow with the square of the latch's name", async () => {
  // A pause of the server can only lengthen a run, so the shortest run counts.
  const leastCostOf = async (name: string): Promise<number> => {
    const costs: number[] = []
    for (let i = 0; i < 10; i++) {
      await connection.command('CONFIG', 'RESETSTAT')
      const request = `holdfast_request:{${name}}:r${i}`
      await evaluate(connection, scripts.latchSet, {
        ...commonArgs,
        request,
        count: 1,
        ttlMs: 0,
        overwrites: 1,
      })
      expect(String(await connection.command('HGET', ROUND, 'id'))).toBe(`r${i}`)
      const info = String(await connection.command('INFO', 'commandstats'))
      costs.push(Number(/^cmdstat_eval(?:sha)?:calls=\d+,usec=(\d+)/m.exec(info)?.[1]))
    }
    return Math.min(...costs)
  }
  expect((await leastCostOf('q'.repeat(1_000))) / (await leastCostOf('q'))).toBeLessThan(10)
})
