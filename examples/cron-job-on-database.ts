// Runs a cron job once although several hosts start it, using PostgreSQL instead of Redis. The lock is a row in a
// table that Holdfast creates. A MySQL or MariaDB address works the same way.
import { Holdfast } from 'holdfast'

const url = process.env['DATABASE_URL'] ?? 'postgres://postgres@127.0.0.1:5432/postgres'
let runCount = 0

async function runHost(name: string): Promise<void> {
  const holdfast = await Holdfast.connect(url)
  try {
    // `minHold` keeps the lock after the work ends, so a host with a late clock does not run the job again.
    const result = await holdfast.lock('cron:nightly-report').tryUsing({ minHold: 2_000 }, async () => {
      runCount += 1
    })
    console.log(`${name}: ${result.acquired ? 'ran the job' : 'skipped the job'}`)
  } finally {
    await holdfast.close()
  }
}

await Promise.all([runHost('host A'), runHost('host B')])
if (runCount !== 1) throw new Error(`The job ran ${String(runCount)} times`)
