// A lock with its own TTL. The job runs for longer than its lease time, because the lease is renewed; after a crash,
// the lock would be free within 2 s instead of the default 30 s.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'holdfast'

const holdfast = await connect(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const lock = holdfast.lock('lock:thumbnails')
try {
  await lock.using({ leaseTime: 2_000, renew: true }, async ({ signal }) => {
    await sleep(2_500, undefined, { signal })
    console.log(`still held after 2.5 s, with a TTL of ${String(await lock.remainingTime())} ms`)
  })
} finally {
  await holdfast.close()
}
