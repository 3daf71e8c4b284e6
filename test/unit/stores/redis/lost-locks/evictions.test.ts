import { expect, test } from 'vitest'
import { EvictionMeter, type EvictionVerdict } from '../../../../../src/stores/redis/lost-locks/evictions.ts'

const FULL_CACHE = {
  run_id: 'a',
  uptime_in_seconds: '86400',
  maxmemory: '1000',
  used_memory: '1000',
  maxmemory_policy: 'allkeys-lru',
  db0: 'keys=50000,expires=100,avg_ttl=0',
  db3: 'keys=10000,expires=20,avg_ttl=0',
}
type Fields = Readonly<Record<string, string | undefined>>

function infoOf(evicted: number, fields: Fields): Map<string, string> {
  const all: Fields = { ...FULL_CACHE, evicted_keys: String(evicted), ...fields }
  return new Map(Object.entries(all).flatMap(([name, text]) => (text === undefined ? [] : [[name, text]])))
}

/** Returns the verdicts of a minute with one reading a second. */
function verdicts(
  evictedAt: (second: number) => number,
  fields: Fields | ((second: number) => Fields) = {},
): EvictionVerdict[] {
  const meter = new EvictionMeter()
  return Array.from({ length: 61 }, (_, second) =>
    meter.judge(
      infoOf(evictedAt(second), typeof fields === 'function' ? fields(second) : fields),
      second * 1_000,
    ),
  )
}

test.each([
  ['allkeys-lru', 900, 'safe'],
  ['allkeys-lru', 1_100, 'evicting'],
  ['allkeys-lfu', 900, 'safe'],
  ['volatile-lru', 1, 'safe'],
  ['volatile-lru', 3, 'evicting'],
  ['volatile-ttl', 1, 'evicting'],
  ['allkeys-random', 1, 'evicting'],
  ['allkeys-random', 0, 'safe'],
  ['noeviction', 5_000, 'safe'],
])('%s with %i evictions a second is judged %s', (policy, rate, verdict) => {
  expect(verdicts((second) => second * rate, { maxmemory_policy: policy }).at(-1)).toBe(verdict)
})

test('a burst that takes the oldest third of a cache never counts', () => {
  expect(new Set(verdicts((second) => (second > 40 ? 20_000 : 0)))).toEqual(new Set(['safe']))
})

test('a burst that empties a cache counts at once, and until holders have renewed', () => {
  const judged = verdicts((second) => (second >= 40 ? 60_000 : 0))
  expect([judged.indexOf('evicting'), judged.lastIndexOf('evicting')]).toEqual([40, 49])
})

/** Returns the fields of a cache that has only `keys` left from the 40th second on. */
const shrinkingTo =
  (keys: number) =>
  (second: number): Fields =>
    second < 40 ? {} : { db0: `keys=${String(keys)},expires=1,avg_ttl=0`, db3: undefined }

test('a cache that has evicted only old keys stays safe when it is flushed', () => {
  expect(new Set(verdicts((second) => Math.min(second, 39) * 100, shrinkingTo(1)))).toEqual(new Set(['safe']))
})

test('a lower limit that takes the oldest 40 % of a cache never counts', () => {
  expect(new Set(verdicts((second) => (second < 40 ? 0 : 24_000), shrinkingTo(36_000)))).toEqual(
    new Set(['safe']),
  )
})

test('evictions among the few keys that a flush has left count at once', () => {
  expect(verdicts((second) => (second < 42 ? 0 : 20), shrinkingTo(20)).indexOf('evicting')).toBe(42)
})

test('evictions that begin on an old server count from the second reading of a new process', () => {
  expect(verdicts((second) => second * 100, { maxmemory_policy: 'volatile-lru' }).slice(0, 2)).toEqual([
    'safe',
    'evicting',
  ])
})

test('evictions before the first reading raise a doubt, which only new ones confirm', () => {
  const young = { uptime_in_seconds: '60' }
  expect(verdicts(() => 500_000, young).slice(0, 2)).toEqual(['doubtful', 'safe'])
  expect(verdicts((second) => 500_000 + second * 20_000, young).slice(0, 2)).toEqual(['doubtful', 'evicting'])
  expect(verdicts(() => 500_000, { ...young, used_memory: '500' })[0]).toBe('safe')
})

test.each([
  { run_id: undefined },
  { maxmemory_policy: undefined },
  { evicted_keys: undefined },
  { db0: undefined, db3: undefined },
])('a proxy that omits %o is judged safe', (fields) => {
  expect(new Set(verdicts((second) => second * 50_000, fields))).toEqual(new Set(['safe']))
})

test('the counts of two servers behind one address are never compared', () => {
  const meter = new EvictionMeter()
  const judged = [0, 1, 2, 3].map((second) =>
    meter.judge(infoOf((second % 2) * 900_000, { run_id: String(second % 2) }), second * 1_000),
  )
  expect(new Set(judged)).toEqual(new Set(['safe']))
})
