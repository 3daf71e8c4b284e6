// A semaphore shares 8 GB of memory among worker processes. Each conversion needs 1 to 4 GB, and acquires one permit
// per gigabyte, all at once. Each worker has its own Holdfast instance, as it would in a separate process.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const TOTAL_GIGABYTES = 8
const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const files = Array.from({ length: 24 }, (_, i) => ({
  name: `film-${String(i)}.mov`,
  gigabytes: (i % 4) + 1,
}))
let gigabytesInUse = 0
let peakGigabytes = 0
let convertedCount = 0

async function convert(gigabytes: number): Promise<void> {
  gigabytesInUse += gigabytes
  peakGigabytes = Math.max(peakGigabytes, gigabytesInUse)
  await sleep(10 * gigabytes)
  gigabytesInUse -= gigabytes
  convertedCount += 1
}

async function runWorker(): Promise<void> {
  const redis = new Redis(url)
  const holdfast = createHoldfast(redis)
  const memorySemaphore = holdfast.semaphore('example:converter:memory', { permits: TOTAL_GIGABYTES })
  try {
    for (let file = files.shift(); file !== undefined; file = files.shift()) {
      const { gigabytes } = file
      await memorySemaphore.using(gigabytes, { waitTime: 30_000 }, () => convert(gigabytes))
    }
  } finally {
    await holdfast.close()
    redis.disconnect()
  }
}

await Promise.all(Array.from({ length: 6 }, () => runWorker()))

// An operator adds permits after installing more memory, or to replace those of a crashed worker.
const redis = new Redis(url)
const holdfast = createHoldfast(redis)
try {
  await holdfast.semaphore('example:converter:memory').add(4)
  console.log(`${String(convertedCount)} films, at most ${String(peakGigabytes)} GB at once`)
  console.log(`now ${String(await holdfast.semaphore('example:converter:memory').available())} GB are free`)
} finally {
  await holdfast.close()
  redis.disconnect()
}
if (convertedCount !== 24 || peakGigabytes > TOTAL_GIGABYTES)
  throw new Error('A conversion is missing, or the memory budget was exceeded')
