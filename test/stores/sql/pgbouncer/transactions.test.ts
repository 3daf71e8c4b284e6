import pg from 'pg'
import { expect, test } from 'vitest'
import { sqlDriverOf } from '../../../../src/stores/sql/clients/detect.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'

const READ_TIMEOUT = "SELECT current_setting('idle_in_transaction_session_timeout') AS timeout"

// If commits were asynchronous by default, a pooled session would need overrides.
const server = startForSuite(() => startPostgres({ settings: { fsync: 'off' } }))

test.for([
  { route: 'directly', roundTrips: 1 },
  { route: 'through PgBouncer', roundTrips: 2 },
])(
  'BEGIN is sent alone, and only our transaction gets the idle timeout, $route',
  async ({ route, roundTrips }) => {
    await using pooler = await startPgbouncer({ server: server(), settings: { default_pool_size: 1 } })
    const { url, port } = route === 'directly' ? server() : pooler
    using proxy = await startTcpProxy(port)
    const pool = new pg.Pool({ connectionString: url.replace(`:${port}`, `:${proxy.port}`) })
    const connection = await sqlDriverOf(pool)?.connect(30_000)
    proxy.sent.length = 0
    await connection?.run('BEGIN', [])
    expect(proxy.sent[0]).toMatch(/BEGIN\0$/)
    expect(proxy.sent).toHaveLength(roundTrips)
    expect(await connection?.run(READ_TIMEOUT, [])).toMatchObject({ rows: [['5s']] })
    await connection?.run('COMMIT', [])
    await connection?.end()
    expect(await POSTGRES_CLIENTS.pg(url, READ_TIMEOUT)).toEqual([{ timeout: '0' }])
  },
)
