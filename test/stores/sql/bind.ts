/** Declares the SQL entries of test/contract/bindings.ts. */
import postgres from 'postgres'
import { describe } from 'vitest'
import { loadSqlDriver } from '../../../src/stores/sql/clients/connect.ts'
import type { Binders, Run } from '../../contract/bindings.ts'
import { briefSuite } from '../../contract/brief.suite.ts'
import { latencyEnvironmentsOn } from '../../contract/latency-environment.ts'
import type { ObjectName } from '../../contract/plan.ts'
import { simulatePostgres, startForSuite } from '../../contract/servers.ts'
import { declareSqlContracts, POOLS, SQL_OBJECTS } from '../../contract/sql-contracts.ts'
import { standbySuite } from '../../contract/standby.suite.ts'
import { starvationSuite } from '../../contract/starvation.suite.ts'
import { describeDemo } from '../../e2e/demo/on-database.ts'
import { exclusionFaults } from '../../faults/databases/exclusion.suite.ts'
import { innodbFaults } from '../../faults/databases/innodb.suite.ts'
import { connectionFaults } from '../../faults/databases/connections.suite.ts'
import { raceFaults } from '../../faults/databases/races.suite.ts'
import { rowFaults } from '../../faults/databases/rows.suite.ts'
import { MARIADB, MYSQL, POSTGRES } from '../../faults/databases/fixture.ts'
import { serverFaults } from '../../faults/databases/server.suite.ts'
import { settingFaults } from '../../faults/databases/settings.suite.ts'
import { slowRepliesSuite } from '../../faults/slow-replies.suite.ts'
import { historiesOnDatabase } from '../../properties/databases.suite.ts'
import { MYSQL_CLIENTS, POSTGRES_CLIENTS } from '../../support/databases/clients.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { describeServer } from '../../support/databases/server.suite.ts'
import { deadConnectionTests } from '../../support/databases/dead-connection.suite.ts'
import { IS_FULL_MATRIX } from '../../support/matrix.ts'
import { batchesOn } from './batches.suite.ts'
import { confirmSuite } from './confirm.suite.ts'
import { costsOn } from './costs.suite.ts'
import { mysqlGuardSuite } from './mysql-guard.suite.ts'
import { connectUser } from './mysql-user.ts'
import { tableSuite } from './table.suite.ts'

const DATABASES = { postgres: POSTGRES, mysql: MYSQL, mariadb: MARIADB }
const DRIVERS = { postgres: 'pg', mysql: 'mysql2', mariadb: 'mysql2' } as const

/** These objects send only the operations of other locks, so CI runs them on MySQL or MariaDB alone. */
const BUILT_ON_LOCKS: readonly ObjectName[] = ['spin', 'group', 'leader', 'single-flight']

/** Returns a function that starts the server without durable writes. */
function fastServer(db: keyof typeof DATABASES) {
  return () => DATABASES[db].start({ fast: true })
}

/** Starts a server for the enclosing `describe` block. On PostgreSQL, the block's tests are simulated. */
function contractServer(db: keyof typeof DATABASES): () => DatabaseServer {
  if (db === 'postgres') return simulatePostgres()
  return startForSuite(() => DATABASES[db].start({ fast: true, settings: { max_connections: 400 } }))
}

/** MySQL and MariaDB share a dialect, so they divide the objects between them. Both run the plain lock. */
function objectsOn(db: keyof typeof DATABASES): readonly ObjectName[] {
  if (IS_FULL_MATRIX) return SQL_OBJECTS
  if (db === 'postgres') return SQL_OBJECTS.filter((object) => !BUILT_ON_LOCKS.includes(object))
  return SQL_OBJECTS.filter((object, i) => object === 'lock' || i % 2 === (db === 'mysql' ? 0 : 1))
}

/** MySQL and MariaDB run on real time. For their other objects, the gate has the brief suite on MariaDB. */
function runOf(object: ObjectName, db: keyof typeof DATABASES): Run {
  return db === 'postgres' || object === 'lock' || object === 'semaphore' ? 'full' : 'deep'
}

export const BINDERS: Binders<'sql'> = {
  // SQLite runs the complete suites on the same engine.
  contract: (db, run) =>
    void describe(`on ${DATABASES[db].name} over ${DRIVERS[db]}`, () => {
      const server = contractServer(db)
      declareSqlContracts(() => ({ openPool: () => POOLS[DRIVERS[db]](server().url) }), {
        time: db === 'postgres' ? 'simulated' : 'real',
        sharedPoll: db !== 'postgres',
        objects: objectsOn(db).filter((object) => runOf(object, db) === run),
        depth: 'store',
      })
    }),
  brief: (db) => {
    const server = startForSuite(fastServer(db))
    briefSuite(() => server().url)
  },
  // Only `npm run test:clients` runs this.
  'each-client': (db) => {
    const server = startForSuite(fastServer(db))
    describe.each(db === 'postgres' ? ['pg', 'postgres'] : ['mysql2'])('over %s', (library) => {
      const deployment = () =>
        library === 'postgres'
          ? { openPool: () => ({ pool: postgres(server().url), end: () => undefined }) }
          : { url: server().url, openDriver: () => loadSqlDriver(server().url) }
      declareSqlContracts(deployment, {
        time: 'real',
        timedTests: false,
        sharedPoll: db !== 'postgres',
        // A client sees only statements, which the objects share.
        objects: ['lock', 'permits', 'once'],
        depth: 'store',
      })
    })
  },
  starvation: (db) =>
    starvationSuite({ open: latencyEnvironmentsOn(contractServer(db)), concurrent: db !== 'postgres' }),
  standby: (db) => standbySuite(contractServer(db)),
  batches: (db) => batchesOn(DATABASES[db]),
  table: (db) => tableSuite(fastServer(db), DRIVERS[db]),
  costs: (db) => costsOn(DATABASES[db]),
  histories: (db) =>
    historiesOnDatabase(`on ${DATABASES[db].name}`, {
      start: fastServer(db),
      openPool: POOLS[DRIVERS[db]],
      numRuns: IS_FULL_MATRIX ? 40 : 10,
    }),
  demo: (db) =>
    describeDemo(
      () => DATABASES[db].start({}),
      db === 'postgres' ? POSTGRES_CLIENTS.pg : MYSQL_CLIENTS.mysql2,
    ),
  exclusion: (db) => exclusionFaults(DATABASES[db]),
  races: (db) => raceFaults(DATABASES[db]),
  'faulty-server': (db) => serverFaults(DATABASES[db]),
  links: (db) => connectionFaults(DATABASES[db]),
  settings: (db) => settingFaults(DATABASES[db]),
  rows: (db) => rowFaults(DATABASES[db]),
  silence: (db) => deadConnectionTests(fastServer(db), POOLS[DRIVERS[db]]),
  'slow-replies': (db, run) => slowRepliesSuite(contractServer(db), { run, concurrent: db !== 'postgres' }),
  innodb: (db) => innodbFaults(DATABASES[db]),
  confirm: (db) => confirmSuite(DATABASES[db], { pool: DRIVERS[db], connect: connectUser }),
  'sql-guard': (db) => mysqlGuardSuite(fastServer(db)),
  server: (db) =>
    describeServer(`the ${DATABASES[db].name} test server`, () => DATABASES[db].start({}), MYSQL_CLIENTS),
}
