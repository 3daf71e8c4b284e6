// On SIGTERM: no new work, waiting calls end, a leader hands over, running work finishes under its lock, then the process exits
// by itself.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { ClosedError, Holdfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = new Holdfast(redis)

// Not `once`: wrappers such as npm can deliver SIGTERM twice, and without a listener the second one kills the process.
process.on('SIGTERM', () => {
  console.log('SIGTERM: closing')
  void holdfast.close({ drain: 5_000 })
})

// Here the program sends itself SIGTERM twice, when both are at work.
let atWork = 0
function begun(): void {
  if (++atWork === 2) for (const ms of [100, 150]) setTimeout(() => process.kill(process.pid, 'SIGTERM'), ms)
}

const work = holdfast.lock('shutdown:job').using(async (lease) => {
  begun()
  await sleep(400)
  console.log(`the work is finished, its lock was held to the end: ${String(lease.held)}`)
})
// Leading has no end of its own: it stops when the lock is lost, and when this process is to go.
const leader = holdfast.lock('shutdown:leader').using(async (lease) => {
  begun()
  const over = AbortSignal.any([lease.signal, holdfast.closing])
  while (!over.aborted) await sleep(50, undefined, { signal: over }).catch(() => undefined)
  console.log(`the leader hands over, still in office: ${String(lease.held)}`)
})
const waiter = holdfast
  .lock('shutdown:job')
  .acquire()
  .catch((error: unknown) => {
    if (!(error instanceof ClosedError)) throw error
    console.log(`a waiting call was told: ${error.message}`)
  })

try {
  await Promise.all([work, leader, waiter])
} finally {
  await holdfast.close()
  redis.disconnect()
  console.log('closed')
}
