// The baseline for a hand-over on PostgreSQL: one NOTIFY to another process, which then runs the acquire
// statement.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { importSource } from '../support/import-source.mjs'

const TABLE = 'bench_notices'
const PACE_MS = 25
const LEASE_MS = 1_000

const { postgresDialect } = await importSource('stores/sql/dialects/postgres.ts')
const { create, take } = postgresDialect(TABLE)

let links
let taken = []

function now() {
  return Number(process.hrtime.bigint()) / 1e6
}

export async function open({ url }) {
  links = Array.from({ length: 3 }, () => new pg.Client(url))
  const [, client, listener] = links
  taken = []
  await Promise.all(links.map((link) => link.connect()))
  // If two processes create the table at once, one of them may fail, so retry once.
  await client.query(create).catch(() => client.query(create))
  listener.on('notification', async ({ payload }) => {
    const row = {
      id: randomBytes(32).toString('hex'),
      name: 'bench',
      version: 1,
      doc: 'owner',
      leaseMs: LEASE_MS,
    }
    const { text, values } = take([row])
    await client.query(text, values)
    taken.push(now() - Number(payload))
  })
  await listener.query(`LISTEN bench_${process.pid}`)
  return process.pid
}

/**
 * Notifies the next process in the ring. Resolves with the latencies of the messages that this one received.
 */
export async function run({ pids, endAt }) {
  const next = pids[(pids.indexOf(process.pid) + 1) % pids.length]
  while (now() < endAt) {
    await sleep(PACE_MS)
    await links[0].query('SELECT pg_notify($1, $2)', [`bench_${next}`, String(now())])
  }
  await sleep(PACE_MS)
  return taken
}

export async function close() {
  await Promise.all(links.map((link) => link.end()))
}
