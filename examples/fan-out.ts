// Several workers build the parts of a report, and a coordinator waits on a count-down latch until all are done. Each
// worker has its own Holdfast instance, as it would in a separate process.
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
// A unique name keeps the leftovers of a crashed run from affecting this one.
const REPORT_KEY = `example:report:${randomUUID()}`
const HOUR_MS = 3_600_000
const PARTS = ['sales', 'costs', 'stock', 'staff', 'forecast']

async function runWorker(): Promise<void> {
  const redis = new Redis(url)
  const holdfast = createHoldfast(redis)
  const latch = holdfast.countDownLatch(`${REPORT_KEY}:open-parts`)
  try {
    for (
      let part = await redis.lpop(`${REPORT_KEY}:todo`);
      part !== null;
      part = await redis.lpop(`${REPORT_KEY}:todo`)
    ) {
      await sleep(20)
      await redis.hset(`${REPORT_KEY}:parts`, part, part.length * 100)
      // Count down only after storing the result, because the coordinator reads it as soon as the latch opens.
      const remaining = await latch.countDown()
      console.log(`${part} is done, ${String(remaining)} to go`)
    }
  } finally {
    await holdfast.close()
    redis.disconnect()
  }
}

const redis = new Redis(url)
const holdfast = createHoldfast(redis)
const latch = holdfast.countDownLatch(`${REPORT_KEY}:open-parts`)
try {
  // Set the count before queueing the work, so that no worker counts down too early.
  if (!(await latch.trySetCount(PARTS.length, { ttl: HOUR_MS })))
    throw new Error('This report has already been started')
  try {
    await redis.rpush(`${REPORT_KEY}:todo`, ...PARTS)
    const workers = Promise.all([runWorker(), runWorker(), runWorker()])
    await Promise.all([latch.wait({ waitTime: 20_000 }), workers])
    const parts = await redis.hgetall(`${REPORT_KEY}:parts`)
    if (Object.keys(parts).length !== PARTS.length) throw new Error('A part is missing')
    console.log(`the report has ${String(Object.keys(parts).length)} parts`)
  } finally {
    // If the wait timed out, the latch still exists. Delete it, which also wakes any other waiters.
    await latch.delete()
  }
} finally {
  await holdfast.close()
  redis.disconnect()
}
