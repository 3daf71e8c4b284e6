/** Measures uncontended locks and hand-overs on PostgreSQL and MariaDB, and the databases' own locks. */
import mysql, { type RowDataPacket } from 'mysql2/promise'
import pg from 'pg'
import { onDatabase } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { DATABASES, urlOf, type Database } from '../support/databases.ts'
import { measurePairs } from '../support/pairs.ts'
import { Workers } from '../support/processes.ts'
import { joinTables, tabulate, type Table } from '../support/table.ts'
import { wakeUpMetric } from '../support/timeline.ts'
import { takeTurns } from '../support/turns.ts'
import { verify } from '../support/verify.mjs'

const HOLD_MS = 50
const SLICES_PER_ROUND = 4

/** Verifies that each commit waits for the disk, which is the default. */
async function verifyDurability({ name, client }: Database, url: string): Promise<void> {
  let isDurable: unknown
  if (client === 'pg') {
    const connection = new pg.Client(url)
    await connection.connect()
    const sql =
      "SELECT current_setting('fsync') = 'on' AND current_setting('synchronous_commit') = 'on' AS durable"
    isDurable = (await connection.query<{ durable: boolean }>(sql)).rows[0]?.durable
    await connection.end()
  } else {
    const connection = await mysql.createConnection(url)
    const [rows] = await connection.query<RowDataPacket[]>('SELECT @@innodb_flush_log_at_trx_commit AS flush')
    isDurable = rows[0]?.['flush'] === 1
    await connection.end()
  }
  verify(isDurable === true, `${name} should wait for the disk at each commit`)
}

async function measureDatabase(bench: BenchContext, database: Database): Promise<Table> {
  await using server = await database.start()
  const url = urlOf(server)
  await verifyDurability(database, url)
  const contenders = onDatabase(database.client)
  const rates = await measurePairs(bench, Object.values(contenders), { url, callers: [1, 16], isSlow: true })
  await using workers = new Workers(2)
  const options = { url, processes: 2, holdMs: HOLD_MS, sliceMs: bench.sliceMs * SLICES_PER_ROUND }
  const run = () => takeTurns(workers, contenders.lock, options)
  // The JIT warm-up.
  await run()
  return joinTables([rates, tabulate(await interleave([contenders.lock], bench, run), [wakeUpMetric(50, 1)])])
}

export const sql: Case = {
  name: 'sql',
  title: 'Databases',
  description: `Each caller uses its own free lock on a local server with default durability. Holdfast has its default of
three connections and the others have 16; \`pg_advisory_lock\` and \`GET_LOCK\` use prepared statements. Holdfast and
\`@verrou/core\` both wait for the disk at each grant and release, except that Holdfast's release on PostgreSQL does not.

The wake-up time follows a wait of about 25 ms. After a longer wait on MariaDB, it is half of the 50 ms between polls on
average, plus two round trips.`,
  workloads: DATABASES.map((database) => ({
    title: database.name,
    measure: (bench) => measureDatabase(bench, database),
  })),
}
