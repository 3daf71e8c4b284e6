// Measures the heap per held lock, and the heap that remains after using many different names.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { Holdfast } from '../holdfast.mjs'

const AT_ONCE = 100
const WARM_UP = 2_000

async function heap() {
  for (let i = 0; i < 4; i++) {
    globalThis.gc()
    await sleep(20)
  }
  return process.memoryUsage().heapUsed
}

async function use(holdfast, from, to) {
  for (let first = from; first < to; first += AT_ONCE) {
    const names = Array.from({ length: AT_ONCE }, (_, i) => `bench:name:${first + i}`)
    await Promise.all(names.map((name) => holdfast.lock(name).using(() => undefined)))
  }
}

export async function run({ url, held, names }) {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  await use(holdfast, 0, WARM_UP)
  const idle = await heap()
  const taking = Array.from({ length: held }, (_, i) => holdfast.lock(`bench:held:${i}`).acquire())
  const leases = await Promise.all(taking)
  const perHeldLock = ((await heap()) - idle) / held
  await Promise.all(leases.map((lease) => lease.release()))
  leases.length = 0
  taking.length = 0
  const before = await heap()
  await use(holdfast, WARM_UP, WARM_UP + names)
  const perName = ((await heap()) - before) / names
  await holdfast.close()
  redis.disconnect()
  return { perHeldLock, perName }
}
