// Measures shared objects with few and with many other holders, in interleaved rounds.
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'
import { prove } from '../support/proofs.mjs'

async function pair(taking) {
  const lease = await taking
  const outcome = await lease.release()
  if (outcome !== 'released') throw new Error(`not released: ${outcome}`)
}

/** Acquires `count` holds in batches of 500 and does not release them. */
async function keep(count, take) {
  for (let first = 0; first < count; first += 500)
    await Promise.all(Array.from({ length: Math.min(500, count - first) }, () => take()))
}

/** Measures the acquire/release pairs per second of `callers` concurrent callers. */
async function slice({ callers, run }, sliceMs) {
  const begun = performance.now()
  let pairs = 0
  const caller = async (_, i) => {
    while (performance.now() - begun < sliceMs) {
      await run(i)
      pairs += 1
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return (pairs * 1_000) / (performance.now() - begun)
}

async function compare(contenders, { rounds, sliceMs }) {
  const rates = contenders.map(() => [])
  for (const contender of contenders) await slice(contender, sliceMs)
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < contenders.length; i++) {
      const at = (i + round) % contenders.length
      rates[at].push(await slice(contenders[at], sliceMs))
    }
  }
  return { base: rates[0], compared: rates[1] }
}

async function readersTogether(holdfast, times) {
  const { read } = holdfast.readWriteLock('bench:readers')
  const both = [
    { callers: 64, run: (i) => pair(holdfast.lock(`bench:lock:${String(i)}`).acquire()) },
    { callers: 64, run: () => pair(read.acquire()) },
  ]
  return compare(both, times)
}

async function oneMoreReader(holdfast, redis, times) {
  const [few, many] = ['bench:few', 'bench:many'].map((name) => holdfast.readWriteLock(name).read)
  await keep(1, () => few.acquire())
  await keep(500, () => many.acquire())
  const both = [
    { callers: 1, run: () => pair(few.acquire()) },
    { callers: 1, run: () => pair(many.acquire()) },
  ]
  const rates = await compare(both, times)
  // The hash also has the field `mode`.
  const readers = (await redis.hlen('bench:many')) - 1
  prove(readers === 500, `500 readers should hold the lock, but ${readers} do`)
  return rates
}

async function onePermitMore(holdfast, redis, times) {
  const [few, many] = [10, 10_000].map((live) => ({
    live,
    permits: holdfast.permitSemaphore(`bench:permits:${String(live)}`, { permits: live + 10 }),
  }))
  for (const { live, permits } of [few, many])
    await keep(live, () => permits.acquire(1, { leaseTime: 3_600_000 }))
  const both = [
    { callers: 1, run: () => pair(few.permits.acquire()) },
    { callers: 1, run: () => pair(many.permits.acquire()) },
  ]
  const rates = await compare(both, times)
  const free = Number(await redis.get('bench:permits:10000'))
  prove(free === 10, `10 of 10,010 permits should be free, but ${free} are`)
  return rates
}

export async function run({ url, ...times }) {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  const found = {
    '64 readers of one lock vs. 64 separate locks': await readersTogether(holdfast, times),
    'a reader with 500 other readers vs. with 1': await oneMoreReader(holdfast, redis, times),
    'a permit with 10,000 others held vs. with 10': await onePermitMore(holdfast, redis, times),
  }
  await holdfast.close({ drain: 0 })
  redis.disconnect()
  return found
}
