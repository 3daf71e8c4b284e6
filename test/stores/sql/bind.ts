/** Declares the SQL entries of test/contract/bindings.ts. */
import postgres from 'postgres'
import { describe } from 'vitest'
import { loadSqlDriver } from '../../../src/stores/sql/clients/connect.js'
import type { Binders, Run } from '../../contract/bindings.js'
import { briefSuite } from '../../contract/brief.suite.js'
import { latencyEnvironmentsOn } from '../../contract/latency-environment.js'
import type { ObjectName } from '../../contract/plan.js'
import { simulatePostgres, startForSuite } from '../../contract/servers.js'
import { declareSqlContracts, POOLS, SQL_OBJECTS } from '../../contract/sql-contracts.js'
import { standbySuite } from '../../contract/standby.suite.js'
import { starvationSuite } from '../../contract/starvation.suite.js'
import { describeDemo } from '../../e2e/demo/on-database.js'
import { exclusionFaults } from '../../faults/databases/exclusion.suite.js'
import { innodbFaults } from '../../faults/databases/innodb.suite.js'
import { connectionFaults } from '../../faults/databases/connections.suite.js'
import { raceFaults } from '../../faults/databases/races.suite.js'
import { rowFaults } from '../../faults/databases/rows.suite.js'
import { MARIADB, MYSQL, POSTGRES } from '../../faults/databases/fixture.js'
import { serverFaults } from '../../faults/databases/server.suite.js'
import { settingFaults } from '../../faults/databases/settings.suite.js'
import { slowRepliesSuite } from '../../faults/slow-replies.suite.js'
import { historiesOnDatabase } from '../../properties/databases.suite.js'
import { MYSQL_CLIENTS, POSTGRES_CLIENTS } from '../../support/databases/clients.js'
import type { DatabaseServer } from '../../support/databases/server.js'
import { describeServer } from '../../support/databases/server.suite.js'
import { deadConnectionTests } from '../../support/databases/dead-connection.suite.js'
import { IS_FULL_MATRIX } from '../../support/matrix.js'
import { batchesOn } from './batches.suite.js'
import { confirmSuite } from './confirm.suite.js'
import { costsOn } from './costs.suite.js'
import { mysqlGuardSuite } from './mysql-guard.suite.js'
import { connectUser } from './mysql-user.js'
import { tableSuite } from './table.suite.js'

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
