// Transfers money between two accounts in PostgreSQL. The first holder reads the balances and then pauses until its
// lease has expired. `lease.confirm`, the last statement before COMMIT, rejects its stale write, so the second
// holder's transfer is not lost.
import pg from 'pg'
import { createHoldfast, LeaseLostError } from 'holdfast'

const pool = new pg.Pool({
  connectionString: process.env['DATABASE_URL'] ?? 'postgres://postgres@127.0.0.1:5432/postgres',
})
// Without these listeners, pg crashes the process when a connection breaks.
const logError = (error: Error): void => console.error(error.message)
pool.on('error', logError).on('connect', (client) => client.on('error', logError))
const holdfast = createHoldfast(pool)

async function transfer(amount: number, pauseMs: number): Promise<'done' | 'refused'> {
  const client = await pool.connect()
  try {
    await holdfast.lock('lock:accounts').using({ leaseTime: 1_000 }, async (lease) => {
      const { rows } = await client.query<{ name: string; balance: number }>('SELECT * FROM example_accounts')
      const [annaBalance = 0, bertBalance = 0] = ['anna', 'bert'].map(
        (account) => rows.find(({ name }) => name === account)?.balance,
      )
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
      await client.query('BEGIN')
      const updateSql = 'UPDATE example_accounts SET balance = $1 WHERE name = $2'
      await client.query(updateSql, [annaBalance - amount, 'anna'])
      await client.query(updateSql, [bertBalance + amount, 'bert'])
      await lease.confirm((text) => client.query(text))
      await client.query('COMMIT')
    })
    return 'done'
  } catch (error) {
    await client.query('ROLLBACK').catch(console.error)
    if (error instanceof LeaseLostError) return 'refused'
    throw error
  } finally {
    client.release()
  }
}

try {
  await pool.query('CREATE TABLE example_accounts (name text PRIMARY KEY, balance int)')
  await pool.query("INSERT INTO example_accounts VALUES ('anna', 100), ('bert', 100)")
  const pausedTransfer = transfer(30, 2_000)
  const nextTransfer = transfer(5, 0)
  console.log(`paused: ${await pausedTransfer}, next: ${await nextTransfer}`)
  const { rows } = await pool.query<{ balance: number }>('SELECT balance FROM example_accounts ORDER BY name')
  console.log(`balances: ${rows.map(({ balance }) => balance).join(' and ')}`)
  if (rows[0]?.balance !== 95 || rows[1]?.balance !== 105) throw new Error('a transfer was lost')
} finally {
  await pool.query('DROP TABLE IF EXISTS example_accounts')
  await holdfast.close()
  await pool.end()
}
