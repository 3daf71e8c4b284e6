import { join } from 'node:path'
import { createPool } from 'mysql2'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { systemClock } from '../../../../src/util/clock.js'
import { openSql } from '../../../../src/stores/sql/clients/connect.js'
import type { SqlDriver } from '../../../../src/stores/sql/connections/driver.js'
import { Connections } from '../../../../src/stores/sql/connections/connections.js'
import { connectionsOn } from '../connections.suite.js'
import { allowed, driverOf, MYSQL } from '../mysql-connections.js'
import { MYSQL_DEFAULTS, mysqlSessionTests } from '../mysql-sessions.js'
import { startMysql } from '../../../support/databases/mysql.js'
import type { DatabaseServer } from '../../../support/databases/server.js'

const LIMIT_MS = 5_000

const shared = connectionsOn({ ...MYSQL, start: (settings) => startMysql({ settings }) })
mysqlSessionTests(shared, MYSQL_DEFAULTS)

describe('connections to MySQL', () => {
  let server: DatabaseServer
  beforeAll(async () => {
    server = await startMysql({ fast: true, settings: { autocommit: 0 } })
  })
  afterAll(() => server.stop())

  const over = (driver: SqlDriver) =>
    new Connections(driver, { maxConnections: 3, timeoutMs: LIMIT_MS, clock: systemClock })
  const ask = (connections: Connections, text: string) => connections.run({ text, values: [] })

  it('keep nothing to themselves where autocommit is off (S22)', async () => {
    const [one, two] = [
      over(driverOf(createPool(allowed(server.url)))),
      over(driverOf(createPool(allowed(server.url)))),
    ]
    await ask(one, 'CREATE TABLE seen (id int)')
    await ask(one, 'INSERT INTO seen VALUES (1)')
    await expect(ask(two, 'SELECT id FROM seen')).resolves.toMatchObject({ count: 1 })
    await Promise.all([one.close(), two.close()])
  })

  it('end with a server that only reads, so that the next one finds the new primary (S27)', async () => {
    const connections = over(driverOf(createPool(allowed(server.url))))
    const first = await ask(connections, 'SELECT CONNECTION_ID()')
    await ask(connections, 'SET GLOBAL super_read_only = 1')
    const refused = ask(connections, 'CREATE TABLE t (id int)')
    await expect(refused).rejects.toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    await ask(connections, 'SET GLOBAL super_read_only = 0, GLOBAL read_only = 0')
    const second = await ask(connections, 'SELECT CONNECTION_ID()')
    expect(second.rows).not.toEqual(first.rows)
    await connections.close()
  })

  it('tell what to write where the server wants more than a proof of the password', async () => {
    const connections = over(driverOf(createPool(allowed(server.url))))
    // The server forgets whom it knows, as with a restart.
    await ask(connections, 'FLUSH PRIVILEGES')
    await connections.close()
    const connecting = Holdfast.connect(server.url, { commandTimeout: 1_000, unavailableAfter: 1_000 })
    await expect(connecting).rejects.toThrow('or ?allowPublicKeyRetrieval=true')
  })

  it.each(['mysql2', 'mariadb'])('go over a socket, and over TLS, with %s', async (library) => {
    const find = (name: string) => (name === library ? import(library) : Promise.resolve(undefined))
    const place = encodeURIComponent(join(server.dir, 'socket'))
    const local = over(await openSql(allowed(server.url).replace(/127[^/]*/, place), LIMIT_MS, find))
    await expect(ask(local, 'SELECT 1')).resolves.toMatchObject({ count: 1 })
    const url = `${allowed(server.url)}&ssl={"rejectUnauthorized":false}`
    const secret = over(await openSql(url, LIMIT_MS, find))
    const { rows } = await ask(secret, "SHOW STATUS LIKE 'Ssl_cipher'")
    expect(rows[0]?.[1]).toMatch(/\w/)
    await Promise.all([local.close(), secret.close()])
  })
})
