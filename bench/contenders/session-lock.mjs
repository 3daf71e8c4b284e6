// A baseline: the database's own named locks, which end with the session. Each holder therefore keeps a connection
// from a pool. The statements are prepared.
import mysql from 'mysql2/promise'
import pg from 'pg'

export const settings = { default: {} }

const POOL_SIZE = 16

const poolsByClient = {
  pg(url) {
    const pool = new pg.Pool({ connectionString: url, max: POOL_SIZE, idleTimeoutMillis: 0 })
    const call = (sqlFunction) => async (connection, name) => {
      const text = `SELECT ${sqlFunction}(hashtextextended($1, 0)) AS done`
      const { rows } = await connection.query({ name: sqlFunction, text, values: [name] })
      return rows[0].done !== false
    }
    return {
      pool,
      checkOut: () => pool.connect(),
      take: call('pg_advisory_lock'),
      free: call('pg_advisory_unlock'),
    }
  },
  mysql2(url) {
    const pool = mysql.createPool({ uri: url, connectionLimit: POOL_SIZE, trace: false })
    const call = (expression) => async (connection, name) => {
      const [rows] = await connection.execute(`SELECT ${expression} AS done`, [name])
      return rows[0].done === 1
    }
    return {
      pool,
      checkOut: () => pool.getConnection(),
      take: call('GET_LOCK(?, 30)'),
      free: call('RELEASE_LOCK(?)'),
    }
  },
}

export function createLocks({ client, url }) {
  const { pool, checkOut, take, free } = poolsByClient[client](url)
  return {
    async acquire(name) {
      const connection = await checkOut()
      if (!(await take(connection, name))) throw new Error(`${name} could not be acquired`)
      return async () => {
        if (!(await free(connection, name))) throw new Error(`${name} was lost`)
        connection.release()
      }
    },
    close: () => pool.end(),
  }
}
