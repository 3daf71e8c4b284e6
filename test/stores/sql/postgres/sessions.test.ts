import pg from 'pg'
import postgres from 'postgres'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { systemClock } from '../../../../src/util/clock.ts'
import { Connections } from '../../../../src/stores/sql/connections/connections.ts'
import { ListenConnection } from '../../../../src/stores/sql/notifications/listen-connection.ts'
import { driverOf } from '../mysql-connections.ts'
import { LIBRARIES, POSTGRES_DEFAULTS, postgresSessionTests } from '../postgres-sessions.ts'
import { driverAt, holdfastOver } from '../sessions.suite.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { eventually } from '../../../support/eventually.ts'
import { sqlDriverOf } from '../../../../src/stores/sql/clients/detect.ts'
import { makeCertificates } from '../../../support/access.ts'
import { startTlsGateway } from '../../../support/tls-gateway.ts'
import { lifetimeTests } from '../../../support/lifetime.suite.ts'

/** The code that begins a CancelRequest message. */
const CANCEL_REQUEST = new RegExp(Buffer.from([4, 210, 22, 46]).toString('latin1').replace('.', '\\.'))

let server: DatabaseServer
beforeAll(async () => {
  server = await startPostgres({ settings: { fsync: 'off' } })
})
afterAll(() => server.stop())

const admin = (statement: string) => POSTGRES_CLIENTS.pg(server.url, statement)
const backends = async (where: string) =>
  (await admin(`SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND ${where}`)) as {
    pid: number
  }[]

describe.concurrent('process lifetime', () => {
  lifetimeTests(() => server.url, ['lock', 'multiLock', 'semaphore', 'leader', 'campaign'])
})

describe.concurrent('PostgreSQL connections', () => {
  test.for(LIBRARIES)(
    'over %s leave no backend behind if the cancel request is lost',
    async (library, { expect }) => {
      using cable = await startTcpProxy(server.port)
      const driver = await driverAt(server.url.replace(`:${server.port}/`, `:${cable.port}/`), library)
      const connections = new Connections(driver, { maxConnections: 1, timeoutMs: 1_500, clock: systemClock })
      const cancel = cable.holdRequest(CANCEL_REQUEST)
      const text = `SELECT pg_sleep(600) AS ${library}`
      await expect(connections.run({ text, values: [] })).rejects.toMatchObject({ outcome: 'unknown' })
      await cancel.reached
      await eventually(
        async () => (await backends(`query = '${text}'`)).length === 0,
        'the backend has ended',
      )
      await connections.close()
    },
  )

  const pools = {
    pg: (connectionString: string) => new pg.Pool({ connectionString, maxLifetimeSeconds: 1 }),
    postgres: (url: string) => postgres(url, { max_lifetime: () => 1 }),
  }

  test.for(Object.entries(pools))(
    "over %s are replaced when they reach the pool's maximum lifetime",
    async ([, open]) => {
      const limits = { maxConnections: 1, timeoutMs: 20_000, clock: systemClock }
      const connections = new Connections(driverOf(open(server.url)), limits)
      const backend = async () =>
        (await connections.run({ text: 'SELECT pg_backend_pid()', values: [] })).rows[0]?.[0]
      const first = await backend()
      await eventually(async () => (await backend()) !== first, 'another backend answers')
      await connections.close()
    },
  )

  test.for(Object.entries(pools))(
    'over %s lose no notification when the LISTEN connection is replaced',
    async ([name, open], { expect }) => {
      const received = new Set<string>()
      const drops: unknown[] = []
      const handlers = {
        onMessage: (_: string, payload: string) => received.add(payload),
        onDrop: drops.push.bind(drops),
      }
      const sender = new pg.Client(server.url)
      await sender.connect()
      const notify = (channel: string, payload = '') =>
        sender.query('SELECT pg_notify($1, $2)', [channel, payload])
      const driver = driverOf(open(`${server.url}?application_name=listens_${name}`))
      const listenConnection = new ListenConnection(driver, handlers, notify)
      try {
        await listenConnection.ready
        const listeners = () => backends(`application_name = 'listens_${name}'`)
        const first = Math.min(...(await listeners()).map(({ pid }) => pid))
        await listenConnection.subscribe(name)
        let sent = 0
        await eventually(async () => {
          const hasEnded = (await listeners()).every(({ pid }) => pid !== first)
          await notify(name, String(++sent))
          return hasEnded
        }, 'the first backend has ended')
        await eventually(() => received.size === sent, 'every notification has arrived')
        expect(drops).toEqual([])
        listenConnection.close()
        await eventually(async () => (await listeners()).length === 0, 'no listener is left')
      } finally {
        listenConnection.close()
        await sender.end()
      }
    },
  )
})

test('statements that were prepared for a small table do not scan the whole table after it has grown', async ({
  expect,
}) => {
  const holdfast = holdfastOver(await driverAt(server.url, 'pg'), 'growing')
  const useNames = async (count: number) => {
    for (let i = 0; i < count; i++) await holdfast.lock(`name:${i}`).using(() => undefined)
  }
  await useNames(5)
  await admin('VACUUM ANALYZE growing')
  // The server switches to a generic plan after five executions.
  for (let i = 0; i < 3; i++) await useNames(5)
  await useNames(100)
  await holdfast.close()
  const statistics = async () =>
    (await admin(
      "SELECT seq_tup_read FROM pg_stat_user_tables WHERE relname = 'growing' AND n_tup_ins >= 100",
    )) as { seq_tup_read: string }[]
  await eventually(async () => (await statistics()).length > 0, 'the backend has reported its statistics')
  expect(Number((await statistics())[0]?.seq_tup_read)).toBeLessThan(100)
})

describe('session defaults', () => {
  const idle = ["idle_session_timeout = '5s'", "current_setting('idle_session_timeout')", '0'] as const
  postgresSessionTests({
    adminUrl: () => server.url,
    url: () => server.url,
    defaults: [...POSTGRES_DEFAULTS, idle],
  })
})

test("pg's cancel request passes a gateway that requires TLS", async () => {
  using cable = await startTcpProxy(server.port)
  const certificates = await makeCertificates()
  const port = await startTlsGateway(cable.port, certificates)
  const connectionString = server.url.replace(`127.0.0.1:${server.port}`, `localhost:${port}`)
  const settings = { connectionString, ssl: { ca: certificates.ca }, sslnegotiation: 'direct' } as const
  const driver = sqlDriverOf(new pg.Pool(settings))
  // The request has one second, so a stall of this process can lose one.
  await eventually(async () => {
    const connection = await driver?.connect()
    const running = connection?.run('SELECT pg_sleep(1)', [])
    connection?.destroy()
    await running?.catch(() => undefined)
    return cable.count(CANCEL_REQUEST) > 0
  }, 'the server gets a cancel request')
})

test('connections use the login settings of a pg.Client', async ({ expect }) => {
  const settings = { connectionString: server.url, scramMaxIterations: 1 }
  await expect(sqlDriverOf(new pg.Client(settings))?.connect()).rejects.toThrow(/iteration/)
})

test('a LISTEN connection passes on no notification until its test has succeeded', async ({
  expect,
  onTestFinished,
}) => {
  const sender = new pg.Client(server.url)
  await sender.connect()
  onTestFinished(() => sender.end())
  const notify = (channel: string, payload = '') =>
    sender.query('SELECT pg_notify($1, $2)', [channel, payload])
  // Behind a pooler, another client may have left the session listening.
  const driver = driverOf(new pg.Pool({ connectionString: server.url }))
  const connect: typeof driver.connect = async (...args) => {
    const connection = await driver.connect(...args)
    await connection.run('LISTEN left_over', [])
    return connection
  }
  const received: string[] = []
  const handlers = {
    onMessage: (_: string, payload: string) => received.push(payload),
    onDrop: () => undefined,
  }
  let sendProbe = (_channel: string) => notify('left_over', 'stray')
  const connection = new ListenConnection({ ...driver, connect }, handlers, (channel) => sendProbe(channel))
  onTestFinished(() => connection.close())
  await connection.ready
  sendProbe = notify
  await eventually(
    () =>
      connection.ping().then(
        () => true,
        () => false,
      ),
    'a test succeeds',
  )
  await notify('left_over', 'trusted')
  await expect.poll(() => received).toEqual(['trusted'])
})
