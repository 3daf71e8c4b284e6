// Checks at start-up whether a Redis server is configured safely for locks. A service should stop on errors, and log
// warnings and notes. The report is also available as JSON, for a health check.
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)

try {
  const report = await holdfast.doctor({ objects: ['lock', 'mutex'] })
  console.log(report.text())
  if (report.findings.some(({ severity }) => severity === 'error')) process.exitCode = 1
} finally {
  await holdfast.close()
  redis.disconnect()
}
