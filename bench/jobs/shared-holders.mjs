// Measures shared objects with few and with many other holders, in interleaved rounds.
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'
import { verify } from '../support/verify.mjs'

async function acquireAndRelease(acquiring) {
  const lease = await acquiring
  const outcome = await lease.release()
  if (outcome !== 'released') throw new Error(`not released: ${outcome}`)
}

/** Acquires `count` holds in batches of 500 and does not release them. */
async function holdMany(count, take) {
  for (let first = 0; first < count; first += 500)
    await Promise.all(Array.from({ length: Math.min(500, count - first) }, () => take()))
}

/** Measures the acquire/release pairs per second of `callers` concurrent callers. */
async function measureRate({ callers, run }, sliceMs) {
  const startedAt = performance.now()
  let pairs = 0
  const caller = async (_, i) => {
    while (performance.now() - startedAt < sliceMs) {
      await run(i)
      pairs += 1
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return (pairs * 1_000) / (performance.now() - startedAt)
}

async function compare(contenders, { rounds, sliceMs }) {
  const rates = contenders.map(() => [])
  for (const contender of contenders) await measureRate(contender, sliceMs)
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < contenders.length; i++) {
      const at = (i + round) % contenders.length
      rates[at].push(await measureRate(contenders[at], sliceMs))
    }
  }
  return { base: rates[0], compared: rates[1] }
}

async function compareReadersWithLocks(holdfast, timing) {
  const { read } = holdfast.readWriteLock('bench:readers')
  const both = [
    { callers: 64, run: (i) => acquireAndRelease(holdfast.lock(`bench:lock:${String(i)}`).acquire()) },
    { callers: 64, run: () => acquireAndRelease(read.acquire()) },
  ]
  return compare(both, timing)
}

async function compareByReaders(holdfast, redis, timing) {
  const [few, many] = ['bench:few', 'bench:many'].map((name) => holdfast.readWriteLock(name).read)
  await holdMany(1, () => few.acquire())
  await holdMany(500, () => many.acquire())
  const both = [
    { callers: 1, run: () => acquireAndRelease(few.acquire()) },
    { callers: 1, run: () => acquireAndRelease(many.acquire()) },
  ]
  const rates = await compare(both, timing)
  // The hash also has the field `mode`.
  const readers = (await redis.hlen('bench:many')) - 1
  verify(readers === 500, `500 readers should hold the lock, but ${readers} do`)
  return rates
}

async function compareByPermits(holdfast, redis, timing) {
  const [few, many] = [10, 10_000].map((live) => ({
    live,
    permits: holdfast.permitSemaphore(`bench:permits:${String(live)}`, { permits: live + 10 }),
  }))
  for (const { live, permits } of [few, many])
    await holdMany(live, () => permits.acquire(1, { leaseTime: 3_600_000 }))
  const both = [
    { callers: 1, run: () => acquireAndRelease(few.permits.acquire()) },
    { callers: 1, run: () => acquireAndRelease(many.permits.acquire()) },
  ]
  const rates = await compare(both, timing)
  const free = Number(await redis.get('bench:permits:10000'))
  verify(free === 10, `10 of 10,010 permits should be free, but ${free} are`)
  return rates
}

export async function run({ url, ...timing }) {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  const found = {
    '64 readers of one lock vs. 64 separate locks': await compareReadersWithLocks(holdfast, timing),
    'a reader with 500 other readers vs. with 1': await compareByReaders(holdfast, redis, timing),
    'a permit with 10,000 others held vs. with 10': await compareByPermits(holdfast, redis, timing),
  }
  await holdfast.close({ drain: 0 })
  redis.disconnect()
  return found
}
