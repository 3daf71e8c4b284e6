// What a hand-over on PostgreSQL cannot do without: a message to another process, and one statement by which that one takes the lock.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { postgresDialect } from '../support/statements.mjs'

const TABLE = 'bench_notices'
const PACE_MS = 25
const LEASE_MS = 1_000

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
  // Of two who make it at a time one may be refused.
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

/** Sends to the process after this one, and resolves with how long the messages of the one before it took. */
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
