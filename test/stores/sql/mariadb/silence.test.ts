import { createPool } from 'mysql2'
import { startMariadb } from '../../../support/databases/mysql.js'
import { silenceTests } from '../../../support/databases/silence.suite.js'

silenceTests(
  () => startMariadb({ fast: true }),
  (url) => {
    const pool = createPool(url)
    return {
      pool,
      end: () => {
        pool.end()
      },
    }
  },
)
