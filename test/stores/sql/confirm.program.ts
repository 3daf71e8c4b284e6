/**
 * Withdraws 10 from an account while holding a lock. Pauses after the read and after `confirm` until the parent
 * writes to stdin.
 */
import { once } from 'node:events'
import pg from 'pg'
import { Holdfast, LeaseLostError } from '../../../src/index.js'

const [url = ''] = process.argv.slice(2)
const reportAndWait = (stage: string): Promise<unknown> => {
  process.stdout.write(`${stage}\n`)
  return once(process.stdin, 'data')
}

const holdfast = await Holdfast.connect(url, { lockWatchdogTimeout: 1_000 })
const client = new pg.Client({ connectionString: url })
await client.connect()
const transfer = holdfast.lock('ledger').using(async (lease) => {
  const { rows: before } = await client.query<{ sum: number }>('SELECT sum FROM account')
  await reportAndWait('read')
  try {
    await client.query('BEGIN')
    await client.query('UPDATE account SET sum = $1', [(before[0]?.sum ?? 0) - 10])
    await lease.confirm((text) => client.query(text))
    await reportAndWait('confirmed')
    await client.query('COMMIT')
  } catch (error) {
    if (!(error instanceof LeaseLostError)) throw error
    await client.query('ROLLBACK')
  }
})
const outcome = await transfer.then(
  () => 'done',
  (error: unknown) => (error instanceof LeaseLostError ? error.reason : String(error)),
)
process.stdout.write(`${outcome}\n`)
process.stdin.destroy()
await client.end()
await holdfast.close()
