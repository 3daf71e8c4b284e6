import pg from 'pg'
import { startPostgres } from '../../../support/databases/postgres.js'
import { silenceTests } from '../../../support/databases/silence.suite.js'

silenceTests(
  () => startPostgres({ fast: true }),
  (connectionString) => {
    const pool = new pg.Pool({ connectionString })
    return { pool, end: () => pool.end() }
  },
)
