// A read/write lock protects a price cache. Request handlers read concurrently, and never see a half-finished
// rebuild. After writing, the rebuild downgrades to a read lock, which lets the other readers back in while it checks
// its result.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const ITEMS = Array.from({ length: 20 }, (_, i) => `example:price:${String(i)}`)
let isRebuilding = true
let activeReaders = 0
let maxReaders = 0

const redis = new Redis(url)
const holdfast = createHoldfast(redis)
// The readers and the writer of a process share one lock object, so that neither side starves the other.
const { read, write } = holdfast.readWriteLock('lock:prices')

async function handleRequests(requestCount: number): Promise<number> {
  const handleRequest = async (): Promise<void> => {
    while (isRebuilding) {
      await read.using(async () => {
        maxReaders = Math.max(maxReaders, (activeReaders += 1))
        const versions = new Set<string | null>()
        for (const item of ITEMS) versions.add(await redis.get(item))
        activeReaders -= 1
        if (versions.size !== 1)
          throw new Error(`Read prices from different versions: ${[...versions].join(', ')}`)
      })
      servedCount += 1
      await sleep(1)
    }
  }
  let servedCount = 0
  await Promise.all(Array.from({ length: requestCount }, handleRequest))
  return servedCount
}

async function rebuildPrices(versionCount: number): Promise<void> {
  for (let version = 1; version <= versionCount; version++) {
    await write.using(async (writeLease) => {
      for (const item of ITEMS) {
        writeLease.assertHeld()
        await redis.set(item, `version ${String(version)}`)
      }
      // Downgrade: take the read lock, then release the write lock. No writer can get in between.
      await read.using({ within: writeLease }, async () => {
        await writeLease.release()
        const storedPrice = await redis.get('example:price:0')
        console.log(`rebuilt and read back: ${String(storedPrice)}`)
      })
    })
    await sleep(50)
  }
  isRebuilding = false
}

try {
  const [servedCount] = await Promise.all([handleRequests(8), rebuildPrices(5)])
  console.log(`${String(servedCount)} requests served, up to ${String(maxReaders)} at once`)
} finally {
  await holdfast.close()
  redis.disconnect()
}
if (maxReaders < 2) throw new Error('The readers never ran concurrently')
