// Measures the heap per held lock, and the heap that remains after using many different names.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'

const BATCH_SIZE = 100
const WARM_UP_NAME_COUNT = 2_000

async function heapUsedAfterGc() {
  for (let i = 0; i < 4; i++) {
    globalThis.gc()
    await sleep(20)
  }
  return process.memoryUsage().heapUsed
}

async function lockAndReleaseNames(holdfast, startIndex, endIndex) {
  for (let batchStart = startIndex; batchStart < endIndex; batchStart += BATCH_SIZE) {
    const names = Array.from({ length: BATCH_SIZE }, (_, i) => `bench:name:${batchStart + i}`)
    await Promise.all(names.map((name) => holdfast.lock(name).using(() => undefined)))
  }
}

export async function run({ url, held, names }) {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  await lockAndReleaseNames(holdfast, 0, WARM_UP_NAME_COUNT)
  const idleHeapBytes = await heapUsedAfterGc()
  const acquisitions = Array.from({ length: held }, (_, i) => holdfast.lock(`bench:held:${i}`).acquire())
  const leases = await Promise.all(acquisitions)
  const bytesPerHeldLock = ((await heapUsedAfterGc()) - idleHeapBytes) / held
  await Promise.all(leases.map((lease) => lease.release()))
  leases.length = 0
  acquisitions.length = 0
  const heapBytesBefore = await heapUsedAfterGc()
  await lockAndReleaseNames(holdfast, WARM_UP_NAME_COUNT, WARM_UP_NAME_COUNT + names)
  const bytesPerName = ((await heapUsedAfterGc()) - heapBytesBefore) / names
  await holdfast.close()
  redis.disconnect()
  return { perHeldLock: bytesPerHeldLock, perName: bytesPerName }
}
