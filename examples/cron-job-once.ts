// Runs each tick of a cron job once although several hosts start it. The job is over before the late host gets to
// the same tick, so a lock alone would let it run again. docs/jobs.md shows node-cron, croner and crontabs.
import { Holdfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
// A scheduler passes the same time to every host.
const scheduledTime = new Date()
let runCount = 0

async function runHost(name: string): Promise<void> {
  const holdfast = await Holdfast.connect(url)
  try {
    const run = await holdfast.once('cron:nightly-report', { at: scheduledTime }, async () => {
      runCount += 1
    })
    console.log(`${name}: ${run.ran ? 'ran the job' : `skipped the job (${run.reason})`}`)
  } finally {
    await holdfast.close()
  }
}

await Promise.all([runHost('host A'), runHost('host B')])
await runHost('the late host')
if (runCount !== 1) throw new Error(`The job ran ${String(runCount)} times`)
