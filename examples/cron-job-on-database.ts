// Runs a cron job once although several hosts start it, using PostgreSQL instead of Redis. The last tick is a row
// in a table that Holdfast creates. A MySQL or MariaDB address works the same way.
import { connect } from 'holdfast'

const url = process.env['DATABASE_URL'] ?? 'postgres://postgres@127.0.0.1:5432/postgres'
// A scheduler passes the same time to every host. Never pass the current time, which differs between hosts.
const scheduledTime = new Date('2025-01-31T03:00:00Z')
let runCount = 0

async function runHost(name: string): Promise<void> {
  const holdfast = await connect(url)
  try {
    const run = await holdfast.once('example:cron:nightly-report', { at: scheduledTime }, async () => {
      runCount += 1
    })
    console.log(`${name}: ${run.ran ? 'ran the job' : 'skipped the job'}`)
  } finally {
    await holdfast.close()
  }
}

// Forget earlier runs of this example.
const operator = await connect(url)
await operator.resetJob('example:cron:nightly-report').finally(() => operator.close())

await Promise.all([runHost('host A'), runHost('host B')])
if (runCount !== 1) throw new Error(`The job ran ${String(runCount)} times`)
