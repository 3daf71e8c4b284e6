// Measures the minimum time for passing a PostgreSQL lock to another process. One process sends NOTIFY, and
// the receiving process then runs the acquire statement.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { importSource } from '../support/import-source.mjs'

const TABLE = 'bench_notices'
const INTERVAL_MS = 25
const LEASE_MS = 1_000

const { postgresDialect } = await importSource('stores/sql/dialects/postgres.ts')
const { create, take } = postgresDialect(TABLE)

let connections
let latenciesMs = []

function now() {
  return Number(process.hrtime.bigint()) / 1e6
}

export async function open({ url }) {
  connections = Array.from({ length: 3 }, () => new pg.Client(url))
  const [, client, listener] = connections
  latenciesMs = []
  await Promise.all(connections.map((connection) => connection.connect()))
  // If two processes create the table at once, one of them may fail, so retry once.
  await client.query(create).catch(() => client.query(create))
  listener.on('notification', async ({ payload }) => {
    const row = {
      id: randomBytes(32).toString('hex'),
      name: 'bench',
      version: 1,
      doc: 'owner',
      leaseMs: LEASE_MS,
      untilMs: LEASE_MS,
      goneMs: LEASE_MS,
      presumed: { doc: '', untilMs: 0 },
    }
    const { text, values } = take([row])
    await client.query(text, values)
    latenciesMs.push(now() - Number(payload))
  })
  await listener.query(`LISTEN bench_${process.pid}`)
  return process.pid
}

/**
 * Repeatedly notifies the next process in `pids`. Resolves with the latencies of the notifications that this
 * process received.
 */
export async function run({ pids, endAt }) {
  const nextPid = pids[(pids.indexOf(process.pid) + 1) % pids.length]
  while (now() < endAt) {
    await sleep(INTERVAL_MS)
    await connections[0].query('SELECT pg_notify($1, $2)', [`bench_${nextPid}`, String(now())])
  }
  await sleep(INTERVAL_MS)
  return latenciesMs
}

/** A late notification may still have started a statement, which closing its connection would fail. */
export async function close() {
  const [sender, client, listener] = connections
  await listener.end()
  await client.query('SELECT 1')
  await Promise.all([sender.end(), client.end()])
}
