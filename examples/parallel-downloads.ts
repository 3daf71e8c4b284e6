// A permit semaphore limits downloads from a partner's server to three at a time across all processes. Each process
// is simulated by its own Holdfast instance. One crashes while holding a permit, which becomes available again when
// its lease expires.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const MAX_CONCURRENT_DOWNLOADS = 3
const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
let runningCount = 0
let maxRunning = 0

// A simulated partner server. It responds slowly, and returns HTTP 429 if too many downloads run at once.
const partnerServer = createServer((_request, response) => {
  runningCount += 1
  maxRunning = Math.max(maxRunning, runningCount)
  response.statusCode = runningCount > MAX_CONCURRENT_DOWNLOADS ? 429 : 200
  setTimeout(() => {
    runningCount -= 1
    response.end('a file')
  }, 30)
}).listen(0, '127.0.0.1')
await new Promise((resolve) => partnerServer.once('listening', resolve))
const { port } = partnerServer.address() as AddressInfo

async function downloadFiles(fileCount: number): Promise<number> {
  const redis = new Redis(url)
  const holdfast = createHoldfast(redis)
  const downloadSemaphore = holdfast.permitSemaphore('example:partner:downloads', {
    permits: MAX_CONCURRENT_DOWNLOADS,
  })
  try {
    const statuses = await Promise.all(
      Array.from({ length: fileCount }, (_, i) =>
        // The signal aborts the download if the permit is lost, so that the limit still holds.
        downloadSemaphore.using({ waitTime: 20_000 }, async ({ signal }) => {
          const response = await fetch(`http://127.0.0.1:${String(port)}/${String(i)}`, { signal })
          await response.text()
          return response.status
        }),
      ),
    )
    return statuses.filter((status) => status === 200).length
  } finally {
    await holdfast.close()
    redis.disconnect()
  }
}

/**
 * Simulates a crash: acquires a permit with a one-second lease, and disconnects without releasing it. The others have
 * only two permits for that second. Unlike a dead process, this one then warns that it has lost its lease.
 */
async function crash(): Promise<void> {
  const redis = new Redis(url)
  const lease = await createHoldfast(redis, { lockWatchdogTimeout: 1_000 })
    .permitSemaphore('example:partner:downloads', { permits: MAX_CONCURRENT_DOWNLOADS })
    .acquire()
  console.log(
    `a process dies with ${String(lease.ids.length)} of ${String(MAX_CONCURRENT_DOWNLOADS)} permits`,
  )
  redis.disconnect()
}

await crash()
const downloadCounts = await Promise.all([downloadFiles(8), downloadFiles(8), downloadFiles(8)]).finally(() =>
  partnerServer.close(),
)
console.log(
  `${String(downloadCounts.reduce((sum, fileCount) => sum + fileCount, 0))} files, at most ${String(maxRunning)} at a time`,
)
if (maxRunning > MAX_CONCURRENT_DOWNLOADS) throw new Error('The download limit was exceeded')

const redis = new Redis(url)
const holdfast = createHoldfast(redis)
const downloads = holdfast.permitSemaphore('example:partner:downloads')
try {
  while ((await downloads.available()) < MAX_CONCURRENT_DOWNLOADS) await sleep(50)
  console.log(`all ${String(await downloads.total())} permits are back`)
} finally {
  await holdfast.close()
  redis.disconnect()
}
