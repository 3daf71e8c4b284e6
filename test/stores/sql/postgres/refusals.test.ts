import { expect, test } from 'vitest'
import { connect } from '../../../../src/index.js'
import { startForSuite } from '../../../contract/servers.js'
import { PASSWORD } from '../../../support/databases/access.js'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.js'
import { startPgbouncer } from '../../../support/databases/pgbouncer.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { refusalsSuite } from '../refusals.suite.js'

const server = startForSuite(() => startPostgres({ fast: true }))

refusalsSuite(server, POSTGRES_CLIENTS.pg, {
  create: ['CREATE USER rotated SUPERUSER'],
  setPassword: (password) => `ALTER USER rotated PASSWORD '${password}'`,
  reason: /password authentication failed/,
})

test('connect() rejects at once if PgBouncer refuses the password', async () => {
  await using pooler = await startPgbouncer({ server: server() })
  const connecting = connect(pooler.url.replace(PASSWORD, 'wrong'), { unavailableAfter: 600_000 })
  await expect(connecting).rejects.toThrow('authentication failed')
})
