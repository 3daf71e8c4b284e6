/** How a watch reports large values and streams. */
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { HOUR_MS, readyWatch, openWatchServer } from './fixture.ts'

const BIG = 'x'.repeat(10_000)

const callsOf = (command: string, stats: string): number =>
  Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1])

test('a watch with keyspace notifications reports a write to a large value even if the write does not change the sampled fingerprint', async () => {
  await using fixture = await openWatchServer('KEA')
  await fixture.command('SET', 'a', BIG)
  const diagnoses = fixture.record('holdfast:diagnosis')
  const recorded = await readyWatch(fixture, fixture.holdfast(), {
    keys: ['a', 'b'],
    interval: HOUR_MS,
    exactUpTo: 5_000,
  })
  expect(diagnoses.map(({ kind }) => kind)).toEqual(['watch-sampled'])
  await fixture.command('SETRANGE', 'a', 5_000, 'y')
  await recorded.until('change a')
  expect(recorded.changes[0]).toMatchObject({ sampled: true, type: 'string' })
  await fixture.command('PEXPIRE', 'a', 100_000)
  await fixture.command('SET', 'b', 'x')
  await recorded.until('change a', 'create b')
})

test('a polling watch misses a change to the unsampled part of a value above 16 times `exactUpTo`, but not if `exactUpTo` covers the whole value', async () => {
  await using fixture = await openWatchServer('')
  await fixture.command('SET', 'a', BIG)
  const holdfast = fixture.holdfast()
  const rough = await readyWatch(fixture, holdfast, { keys: 'a', interval: 20, exactUpTo: 500 })
  const exact = await readyWatch(fixture, holdfast, { keys: 'a', interval: 20 })
  await fixture.command('SETRANGE', 'a', 5_000, 'y')
  await exact.until('change a')
  await fixture.command('APPEND', 'a', 'z')
  await exact.until('change a', 'change a')
  await rough.until('change a')
  expect(exact.changes.map(({ sampled }) => sampled)).toEqual([false, false])
})

const FIELDS = Array.from({ length: 2_000 }, (_, i) => [`field${i}`, crypto.randomUUID().repeat(4)]).flat()

test.each([
  ['string', 'get', ['SET', 'a', BIG.repeat(90)], ['SETRANGE', 'a', 5_000, 'y']],
  ['hash', 'dump', ['HSET', 'a', ...FIELDS], ['HSET', 'a', 'field7', 'other']],
] as const)(
  'a polling watch reports a change in the middle of a large %s, although most polls do not read it',
  async (_type, read, [create, ...value], [change, ...args]) => {
    await using fixture = await openWatchServer('')
    await fixture.command(create, ...value)
    const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: 10 })
    await fixture.resetCallCounts()
    await eventually(async () => (await fixture.scriptCount()) >= 30, 'the watch has polled')
    const stats = String(await fixture.command('INFO', 'commandstats'))
    expect(callsOf(read, stats)).toBeLessThanOrEqual(Math.ceil(callsOf('type', stats) / 4))
    expect(recorded.lines).toEqual([])
    await fixture.command(change, ...args)
    await recorded.until('change a')
  },
)

test('most polls do not measure every field of a large hash', async () => {
  await using fixture = await openWatchServer('')
  await fixture.command('HSET', 'a', ...FIELDS)
  await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: 10 })
  await fixture.resetCallCounts()
  await eventually(async () => (await fixture.scriptCount()) >= 30, 'the watch has polled')
  const stats = String(await fixture.command('INFO', 'commandstats'))
  const pollCount = callsOf('type', stats)
  // Each poll also takes an estimate.
  expect(callsOf('memory.*', stats) - pollCount).toBeLessThanOrEqual(Math.ceil(pollCount / 4))
})

const NAMES = Array.from({ length: 500 }, (_, i) => `name${i}`)
const HUGE = 'x'.repeat(5 * 2 ** 20)

test.each([
  ['hash', ['HSET', 'a', ...NAMES.flatMap((name) => [name, 'on']), 'huge', HUGE], ['HDEL', 'a', 'name7']],
  ['set', ['SADD', 'a', ...NAMES, HUGE], ['SREM', 'a', 'name7']],
  ['sorted set', ['ZADD', 'a', ...NAMES.flatMap((name, i) => [i, name]), 250, HUGE], ['ZREM', 'a', 'name7']],
] as const)(
  'a polling watch never dumps a %s with one huge element among many small ones',
  async (_type, [create, ...value], [change, ...args]) => {
    await using fixture = await openWatchServer('')
    await fixture.command(create, ...value)
    const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: 10 })
    await fixture.command(change, ...args)
    await recorded.until('change a')
    expect(await fixture.command('INFO', 'commandstats')).not.toContain('cmdstat_dump')
    expect(recorded.changes).toMatchObject([{ sampled: true }])
  },
)

test('a watch with keyspace notifications does not read a large value whole', async () => {
  await using fixture = await openWatchServer('KEA')
  const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: HOUR_MS })
  await fixture.command('HSET', 'a', ...FIELDS)
  await recorded.until('create a')
  expect(await fixture.command('INFO', 'commandstats')).not.toContain('cmdstat_dump')
})

test.each(['', 'KEA'] as const)(
  'a watch reports entries added to a stream (keyspace events %j)',
  async (flags) => {
    await using fixture = await openWatchServer(flags)
    const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: 20 })
    await fixture.command('XADD', 'a', '*', 'k', 'v')
    await recorded.until('create a')
    await fixture.command('XADD', 'a', '*', 'k', 'v')
    await recorded.until('create a', 'change a')
    expect(recorded.changes[1]).toMatchObject({ type: 'stream', sampled: true })
  },
)

test('a watch reads many large values in several script calls and reports every change', async () => {
  await using fixture = await openWatchServer('')
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`)
  for (const key of keys) await fixture.command('SET', key, key + BIG + BIG)
  await fixture.resetCallCounts()
  const recorded = await readyWatch(fixture, fixture.holdfast(), { keys, interval: HOUR_MS })
  expect(await fixture.scriptCount()).toBeGreaterThanOrEqual(4)
  for (const key of keys) await fixture.command('APPEND', key, '!')
  recorded.watch.interval = 50
  await eventually(() => recorded.lines.length === 40, 'all changes are reported')
  expect(recorded.lines.sort()).toEqual(keys.map((key) => `change ${key}`).sort())
})

test('a polling watch reads huge elements once in ten polls, and still reports a change that keeps their size', async () => {
  await using fixture = await openWatchServer('')
  await fixture.command('RPUSH', 'a', HUGE, HUGE)
  const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: ['b', 'a'], interval: 10 })
  await fixture.resetCallCounts()
  await eventually(async () => (await fixture.scriptCount()) >= 30, 'the watch has polled')
  const stats = String(await fixture.command('INFO', 'commandstats'))
  const [pollCount, sampleCount] = [callsOf('type', stats) / 2, callsOf('lindex', stats) / 2]
  expect(sampleCount).toBeLessThanOrEqual(Math.ceil(pollCount / 10))
  await fixture.command('LSET', 'a', 0, `${HUGE.slice(0, 5_000)}y${HUGE.slice(5_001)}`)
  await recorded.until('change a')
})

test.each([
  ['a notification', 'KEA', ['LSET', 'a', 0, `y${HUGE.slice(1)}`]],
  ['another element', '', ['RPUSH', 'a', 'small']],
  ['a change of size', '', ['LSET', 'a', 0, 'small']],
] as const)('a watch reads huge elements again right after %s', async (_title, flags, [name, ...args]) => {
  await using fixture = await openWatchServer(flags)
  await fixture.command('RPUSH', 'a', HUGE, HUGE)
  const recorded = await readyWatch(fixture, fixture.holdfast(), { keys: 'a', interval: HOUR_MS })
  await fixture.resetCallCounts()
  const scriptCount = new Promise((resolve) =>
    recorded.watch.on('change', () => {
      recorded.watch.interval = HOUR_MS
      resolve(fixture.scriptCount())
    }),
  )
  await fixture.command(name, ...args)
  if (flags === '') recorded.watch.interval = 100
  await recorded.until('change a')
  expect(await scriptCount).toBe(1)
  expect(await fixture.command('INFO', 'commandstats')).toContain('cmdstat_lindex:calls=2,')
})
