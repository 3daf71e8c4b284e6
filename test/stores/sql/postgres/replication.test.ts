import postgres from 'postgres'
import { replicationFaults } from '../../../faults/databases/replication.suite.js'
import { POSTGRES } from '../../../faults/databases/fixture.js'
import { postgresReplication } from '../../../support/databases/postgres-replication.js'

replicationFaults({
  title: 'PostgreSQL with a synchronous standby',
  replication: postgresReplication({ fast: true }),
  pools: {
    pg: POSTGRES.openPool,
    'postgres.js': (url) => {
      const pool = postgres(url)
      return { pool, end: () => pool.end() }
    },
  },
  endings: ['cancel', 'terminate', 'timeout'],
})
