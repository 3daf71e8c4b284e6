// Runs a cron job once although several hosts start it. Their clocks differ by 200 ms and the work takes 10 ms, so
// with the lock alone the late host would run the job again. `minHold` prevents that; it must exceed the clock skew
// and stay well below the job's period. A run is skipped whenever the lock is held, including when the previous run
// is still going.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { Holdfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
let runCount = 0

async function runHost(name: string, clockSkewMs: number): Promise<void> {
  const redis = new Redis(url)
  const holdfast = new Holdfast(redis)
  try {
    await sleep(clockSkewMs)
    const result = await holdfast.lock('cron:nightly-report').tryUsing({ minHold: 2_000 }, async () => {
      runCount += 1
      await sleep(10)
    })
    console.log(`${name}: ${result.acquired ? 'ran the job' : 'skipped the job'}`)
  } finally {
    await holdfast.close()
    redis.disconnect()
  }
}

await Promise.all([runHost('host A', 0), runHost('host B', 200)])
if (runCount !== 1) throw new Error(`The job ran ${String(runCount)} times`)
