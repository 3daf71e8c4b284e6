// Measures the throughput of read locks and semaphores while few or many other callers hold them. The two
// setups run in alternating rounds.
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'
import { verify } from '../support/verify.mjs'

async function acquireAndRelease(pendingLease) {
  const lease = await pendingLease
  const outcome = await lease.release()
  if (outcome !== 'released') throw new Error(`not released: ${outcome}`)
}

/** Calls `acquire` `count` times, in batches of 500, and releases nothing. */
async function holdMany(count, acquire) {
  for (let batchStart = 0; batchStart < count; batchStart += 500)
    await Promise.all(Array.from({ length: Math.min(500, count - batchStart) }, () => acquire()))
}

/** Measures the acquire/release pairs per second of `callers` concurrent callers. */
async function measureRate({ callers, run }, sliceMs) {
  const startedAt = performance.now()
  let pairCount = 0
  const runCaller = async (_, i) => {
    while (performance.now() - startedAt < sliceMs) {
      await run(i)
      pairCount += 1
    }
  }
  await Promise.all(Array.from({ length: callers }, runCaller))
  return (pairCount * 1_000) / (performance.now() - startedAt)
}

async function measureInterleavedRates(contenders, { rounds, sliceMs }) {
  const rates = contenders.map(() => [])
  for (const contender of contenders) await measureRate(contender, sliceMs)
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < contenders.length; i++) {
      const contenderIndex = (i + round) % contenders.length
      rates[contenderIndex].push(await measureRate(contenders[contenderIndex], sliceMs))
    }
  }
  return { base: rates[0], compared: rates[1] }
}

async function compareReadersWithLocks(holdfast, timing) {
  const { read } = holdfast.readWriteLock('bench:readers')
  const contenders = [
    { callers: 64, run: (i) => acquireAndRelease(holdfast.lock(`bench:lock:${String(i)}`).acquire()) },
    { callers: 64, run: () => acquireAndRelease(read.acquire()) },
  ]
  return measureInterleavedRates(contenders, timing)
}

async function compareReaderCounts(holdfast, redis, timing) {
  const [lockWithFewReaders, lockWithManyReaders] = ['bench:few', 'bench:many'].map(
    (name) => holdfast.readWriteLock(name).read,
  )
  await holdMany(1, () => lockWithFewReaders.acquire())
  await holdMany(500, () => lockWithManyReaders.acquire())
  const contenders = [
    { callers: 1, run: () => acquireAndRelease(lockWithFewReaders.acquire()) },
    { callers: 1, run: () => acquireAndRelease(lockWithManyReaders.acquire()) },
  ]
  const rates = await measureInterleavedRates(contenders, timing)
  // The lock's Redis hash has one field per reader, plus a `mode` field.
  const readerCount = (await redis.hlen('bench:many')) - 1
  verify(readerCount === 500, `500 readers should hold the lock, but ${readerCount} do`)
  return rates
}

async function compareHeldPermitCounts(holdfast, redis, timing) {
  const [smallSemaphore, largeSemaphore] = [10, 10_000].map((heldCount) => ({
    live: heldCount,
    permits: holdfast.permitSemaphore(`bench:permits:${String(heldCount)}`, { permits: heldCount + 10 }),
  }))
  for (const { live, permits } of [smallSemaphore, largeSemaphore])
    await holdMany(live, () => permits.acquire(1, { leaseTime: 3_600_000 }))
  const contenders = [
    { callers: 1, run: () => acquireAndRelease(smallSemaphore.permits.acquire()) },
    { callers: 1, run: () => acquireAndRelease(largeSemaphore.permits.acquire()) },
  ]
  const rates = await measureInterleavedRates(contenders, timing)
  const freePermits = Number(await redis.get('bench:permits:10000'))
  verify(freePermits === 10, `10 of 10,010 permits should be free, but ${freePermits} are`)
  return rates
}

export async function run({ url, ...timing }) {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  const comparisons = {
    '64 readers of one lock vs. 64 separate locks': await compareReadersWithLocks(holdfast, timing),
    'a reader with 500 other readers vs. with 1': await compareReaderCounts(holdfast, redis, timing),
    'a permit with 10,000 others held vs. with 10': await compareHeldPermitCounts(holdfast, redis, timing),
  }
  await holdfast.close({ drain: 0 })
  redis.disconnect()
  return comparisons
}
