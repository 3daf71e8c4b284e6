// A long job that stops when its lock is lost or the process shuts down. Here an operator forces the release halfway
// through; an expired lease or an unreachable server would stop the job in the same way.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast, LeaseLostError, type Lease } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis, { lockWatchdogTimeout: 900 })
const lock = holdfast.lock('lock:example:migration:orders')
let stepCount = 0

async function migrate(lease: Lease): Promise<number> {
  // A service watches its own stop signal instead of `closing`: see "A service" in docs/shutdown.md.
  const stopSignal = AbortSignal.any([lease.signal, holdfast.closing])
  while (stepCount < 100 && !stopSignal.aborted) {
    // Check the lease right before each step that must not run twice. The abort signal may report a lost lock
    // one event loop tick later than `assertHeld` does.
    lease.assertHeld()
    stepCount += 1
    await sleep(50, undefined, { signal: stopSignal }).catch(() => undefined)
  }
  return stepCount
}

try {
  await lock.using((lease) => {
    setTimeout(() => void lock.forceRelease(), 300)
    return migrate(lease)
  })
  throw new Error('Expected the lock to be lost')
} catch (error) {
  if (!(error instanceof LeaseLostError)) throw error
  console.log(`stopped after ${String(error.value)} of 100 steps: ${error.message}`)
} finally {
  await holdfast.close()
  redis.disconnect()
}
