// A baseline: the database's own named locks, which end with the session. All callers share one connection.
import mysql from 'mysql2/promise'
import pg from 'pg'

export const settings = { default: {} }

const connectorsByClient = {
  async pg(url) {
    const client = new pg.Client({ connectionString: url })
    await client.connect()
    let lastQuery
    // Chain the queries, because the pg driver expects only one query at a time on a connection.
    const callSqlFunction = async (sqlFunction, name) => {
      const previousQuery = lastQuery
      lastQuery = (async () => {
        await previousQuery
        return await client.query(`SELECT ${sqlFunction}(hashtextextended($1, 0)) AS done`, [name])
      })()
      const { rows } = await lastQuery
      return rows[0].done !== false
    }
    return {
      take: (name) => callSqlFunction('pg_advisory_lock', name),
      free: (name) => callSqlFunction('pg_advisory_unlock', name),
      close: () => client.end(),
    }
  },
  async mysql2(url) {
    const connection = await mysql.createConnection(url)
    const callSqlFunction = async (sqlFunction, values) => {
      const [rows] = await connection.query(`SELECT ${sqlFunction} AS done`, values)
      return rows[0].done === 1
    }
    return {
      take: (name) => callSqlFunction('GET_LOCK(?, 30)', [name]),
      free: (name) => callSqlFunction('RELEASE_LOCK(?)', [name]),
      close: () => connection.end(),
    }
  },
}

export async function createLocks({ client, url }) {
  const { take, free, close } = await connectorsByClient[client](url)
  return {
    async acquire(name) {
      if (!(await take(name))) throw new Error(`${name} could not be acquired`)
      return async () => {
        if (!(await free(name))) throw new Error(`${name} was lost`)
      }
    },
    close,
  }
}
