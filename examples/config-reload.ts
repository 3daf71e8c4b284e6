// Reloads a service's configuration when its Redis key changes, and restores the defaults when the key is deleted or
// expires. Every instance reloads, but only one writes the audit log.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const KEY = 'example:config:limits'
const DEFAULTS = { requestsPerSecond: 10 }
const log: string[] = []

/** Starts one instance of the service. */
async function startService(name: string) {
  const redis = new Redis(url)
  const holdfast = createHoldfast(redis)
  let config = DEFAULTS

  const reload = async (): Promise<void> => {
    const text = await redis.get(KEY)
    // If the JSON is invalid, `JSON.parse` throws. The old configuration stays, and the watch calls
    // `onError`.
    config = text === null ? DEFAULTS : (JSON.parse(text) as typeof DEFAULTS)
  }
  const watch = holdfast.watch(KEY, {
    interval: 100,
    onChange: reload,
    onDelete: reload,
    onExpire: reload,
    onError: (error) => {
      console.log(`${name}: keeps ${JSON.stringify(config)} (${String(error)})`)
    },
  })
  // Start watching before the first read, so that no change is missed.
  await watch.ready
  await reload()

  const auditWatch = holdfast.watch(KEY, {
    interval: 100,
    under: holdfast.lock('lock:config:limits:audit'),
    onChange: async ({ key }) => void log.push(`${key} = ${String(await redis.get(key))}`),
    onExpire: ({ key }) => log.push(`${key} has expired`),
  })
  await auditWatch.ready

  return {
    limit: () => config.requestsPerSecond,
    stop: async () => {
      await holdfast.close()
      redis.disconnect()
    },
  }
}

const instances = [await startService('instance 1'), await startService('instance 2')]
const admin = new Redis(url)

async function waitForLimit(limit: number, logEntryCount: number): Promise<void> {
  for (let i = 0; i < 500; i += 1) {
    if (instances.every((instance) => instance.limit() === limit) && log.length === logEntryCount) return
    await sleep(20)
  }
  throw new Error(
    `The limits are ${instances.map((instance) => instance.limit()).join(', ')}; ${String(log.length)} changes were logged`,
  )
}

try {
  await waitForLimit(10, 0)
  await admin.set(KEY, JSON.stringify({ requestsPerSecond: 50 }))
  await waitForLimit(50, 1)
  await admin.set(KEY, '{ broken')
  await sleep(300)
  await waitForLimit(50, 2)
  await admin.set(KEY, JSON.stringify({ requestsPerSecond: 80 }), 'PX', 500)
  await waitForLimit(80, 3)
  await waitForLimit(10, 4)
  console.log(log.join('\n'))
} finally {
  await Promise.all(instances.map((instance) => instance.stop()))
  admin.disconnect()
}
