// Shuts down gracefully on SIGTERM or SIGINT: new calls are refused, waiting calls reject, the leader steps down, and
// running work finishes, even if it needs another lock. The process then exits by itself.
// This order suits a script. A server or worker closes Holdfast last: see "A service" in docs/shutdown.md.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { ClosedError, createHoldfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)

// Use `on` rather than `once`. Wrappers such as npm can deliver SIGTERM twice, and the second signal would
// kill the process if no listener remained.
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    console.log(`${signal}: closing`)
    void holdfast.close({ finish: true, drain: 5_000 })
  })

// For this example, the program sends itself SIGTERM twice once the job and the leader have both started.
let startedCount = 0
function markStarted(): void {
  if (++startedCount === 2)
    for (const ms of [100, 150]) setTimeout(() => process.kill(process.pid, 'SIGTERM'), ms)
}

const work = holdfast.lock('lock:shutdown:job').using(async (lease) => {
  markStarted()
  await sleep(400)
  await holdfast.lock('lock:shutdown:item').using(() => sleep(10))
  console.log(`the work is finished, its lock was held to the end: ${String(lease.held)}`)
})
// The leader runs until it loses the lock or the instance starts closing.
const leader = holdfast.lock('lock:shutdown:leader').using(async (lease) => {
  markStarted()
  const stopSignal = AbortSignal.any([lease.signal, holdfast.closing])
  while (!stopSignal.aborted) await sleep(50, undefined, { signal: stopSignal }).catch(() => undefined)
  console.log(`the leader steps down, its lock was held to the end: ${String(lease.held)}`)
})
const waiter = holdfast
  .lock('lock:shutdown:job')
  .acquire()
  .catch((error: unknown) => {
    if (!(error instanceof ClosedError)) throw error
    console.log(`a waiting call was rejected: ${error.message}`)
  })

try {
  await Promise.all([work, leader, waiter])
} finally {
  await holdfast.close()
  redis.disconnect()
  console.log('closed')
}
