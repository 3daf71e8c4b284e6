// Fencing tokens stop a stalled worker from overwriting newer data. Worker A reads a balance and then stalls until
// its lease has expired, as in a long garbage collection. Worker B takes over. When A resumes, the guard has seen B's
// higher token and rejects A's write.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast, RedisGuard, StaleTokenError } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const redis = new Redis(url)
const guard = new RedisGuard(redis)
const account = guard.value('example:account:42')

/** Adds to the balance while holding the lock, and stalls for `stallMs` between the read and the write. */
async function addToBalance(worker: string, amount: number, stallMs: number): Promise<boolean> {
  const holdfast = createHoldfast(redis)
  // A fixed `leaseTime` is not renewed, which simulates a stalled process missing its renewals.
  const lease = await holdfast.fencedLock('lock:example:account:42').acquire({ leaseTime: 500 })
  try {
    // The read records this token, so the guard rejects all lower tokens from now on.
    const balance = Number((await account.read(lease.token)) ?? 0)
    console.log(`${worker} (token ${String(lease.token)}) reads ${String(balance)}`)
    await sleep(stallMs)
    await account.write(lease.token, String(balance + amount))
    console.log(`${worker} writes ${String(balance + amount)}`)
    return true
  } catch (error) {
    if (!(error instanceof StaleTokenError)) throw error
    console.log(`${worker} is refused: ${error.message}`)
    return false
  } finally {
    await lease.release()
    await holdfast.close()
  }
}

const reader = createHoldfast(redis)
try {
  const stalledUpdate = addToBalance('worker A', 10, 1_500)
  await sleep(100)
  const [acceptedA, acceptedB] = await Promise.all([stalledUpdate, addToBalance('worker B', 5, 0)])
  if (acceptedA || !acceptedB) throw new Error('Worker A should have been refused, and worker B accepted')

  // Worker A retries with a new lease.
  await addToBalance('worker A', 10, 0)
  const finalBalance = await reader
    .fencedLock('lock:example:account:42')
    .using((lease) => account.read(lease.token))
  console.log(`final balance: ${String(finalBalance)}`)
  if (finalBalance !== '15') throw new Error('An update was lost')
} finally {
  await reader.close()
  await guard.close()
  redis.disconnect()
}
