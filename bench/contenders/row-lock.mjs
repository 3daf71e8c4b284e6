// A baseline: a row lock in an open transaction, which needs a connection per holder.
import mysql from 'mysql2/promise'
import pg from 'pg'

export const settings = { default: { connections: 16 } }

const CREATE_TABLE_SQL = 'CREATE TABLE IF NOT EXISTS bench_rows (name VARCHAR(200) PRIMARY KEY)'

const connectorsByClient = {
  async pg(url, { connections }) {
    const pool = new pg.Pool({ connectionString: url, max: connections })
    return {
      borrow: () => pool.connect(),
      add: 'INSERT INTO bench_rows VALUES ($1) ON CONFLICT DO NOTHING',
      take: 'SELECT 1 FROM bench_rows WHERE name = $1 FOR UPDATE',
      close: () => pool.end(),
    }
  },
  async mysql2(url, { connections }) {
    const pool = mysql.createPool({ uri: url, connectionLimit: connections })
    return {
      borrow: () => pool.getConnection(),
      add: 'INSERT IGNORE INTO bench_rows VALUES (?)',
      take: 'SELECT 1 FROM bench_rows WHERE name = ? FOR UPDATE',
      close: () => pool.end(),
    }
  },
}

export async function createLocks({ client, url, setting }) {
  const { borrow, add, take, close } = await connectorsByClient[client](url, setting)
  const insertedNames = new Set()
  const setupConnection = await borrow()
  await setupConnection.query(CREATE_TABLE_SQL)
  setupConnection.release()
  return {
    async acquire(name) {
      const connection = await borrow()
      if (!insertedNames.has(name)) await connection.query(add, [name])
      insertedNames.add(name)
      await connection.query('BEGIN')
      await connection.query(take, [name])
      return async () => {
        await connection.query('COMMIT')
        connection.release()
      }
    },
    close,
  }
}
