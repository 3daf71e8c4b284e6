import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'
import { driverAt } from '../sessions.suite.ts'

let server: DatabaseServer
let pooler: DatabaseServer
beforeAll(async () => {
  server = await startPostgres({ settings: { fsync: 'off' } })
  pooler = await startPgbouncer({ server })
})
afterAll(() => Promise.all([pooler.stop(), server.stop()]))

test.each([
  ['directly', () => server],
  ['through PgBouncer', () => pooler],
])('postgres.js sends every kind of value unchanged and in one round trip, %s', async (_, target) => {
  const { url, port } = target()
  using cable = await startTcpProxy(port)
  const driver = await driverAt(url.replace(`:${port}/`, `:${cable.port}/`), 'postgres')
  const connection = await driver.connect(20_000)
  onTestFinished(() => connection.end())
  const [bytes, text] = [Buffer.from([0, 0x5c, 0x80, 0xff]), "it's \\ é \u{1f600}"]
  const sentBefore = cable.sent.length
  const { rows } = await connection.run(
    "SELECT encode($1, 'hex'), $2::text, $3::text, ($4::bigint + 1)::text, ($5::text[])[2]",
    [bytes, text, null, 2 ** 53 - 2, '{a,"é"}'],
  )
  expect([...rows]).toEqual([['005c80ff', text, null, '9007199254740991', 'é']])
  expect(cable.sent.length - sentBefore).toBe(1)
})
