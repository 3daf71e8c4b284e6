// The baseline for SQL locks. It sends one plain UPDATE to acquire and one to release, with the same commit
// durability as Holdfast's `Lock`.
import mysql from 'mysql2/promise'
import pg from 'pg'

/** The pool has as many connections as Holdfast opens by default. */
export const settings = { default: { connections: 3 } }

const CREATE_TABLE_SQL = `CREATE TABLE IF NOT EXISTS bench_leases
  (name VARCHAR(200) PRIMARY KEY, owner VARCHAR(50) NOT NULL, until_ms BIGINT NOT NULL)`
const PG_NOW_MS_SQL = "floor(date_part('epoch', clock_timestamp()) * 1000)::bigint"
const MYSQL_NOW_MS_SQL = "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000)"

const connectorsByClient = {
  pg(url, { connections }) {
    const pool = new pg.Pool({ connectionString: url, max: connections })
    const prepareStatement = (name, text) => async (values) =>
      (await pool.query({ name, text, values })).rowCount
    return {
      create: () => pool.query(`${CREATE_TABLE_SQL} WITH (fillfactor = 50)`),
      add: prepareStatement('add', "INSERT INTO bench_leases VALUES ($1, '', 0) ON CONFLICT DO NOTHING"),
      take: prepareStatement(
        'take',
        `UPDATE bench_leases SET owner = $1, until_ms = ${PG_NOW_MS_SQL} + $2 WHERE name = $3 AND until_ms <= ${PG_NOW_MS_SQL}`,
      ),
      release: prepareStatement(
        'release',
        `UPDATE bench_leases SET until_ms = 0 WHERE name = $1 AND owner = $2 AND until_ms > ${PG_NOW_MS_SQL}
          RETURNING set_config('synchronous_commit', 'off', true)`,
      ),
      close: () => pool.end(),
    }
  },
  mysql2(url, { connections }) {
    const pool = mysql.createPool({ uri: url, connectionLimit: connections })
    const createQueryFunction = (text) => async (values) => (await pool.query(text, values))[0].affectedRows
    return {
      create: () => pool.query(CREATE_TABLE_SQL),
      add: createQueryFunction("INSERT IGNORE INTO bench_leases VALUES (?, '', 0)"),
      take: createQueryFunction(
        `UPDATE bench_leases SET owner = ?, until_ms = ${MYSQL_NOW_MS_SQL} + ? WHERE name = ? AND until_ms <= ${MYSQL_NOW_MS_SQL}`,
      ),
      release: createQueryFunction(
        `UPDATE bench_leases SET until_ms = 0 WHERE name = ? AND owner = ? AND until_ms > ${MYSQL_NOW_MS_SQL}`,
      ),
      close: () => pool.end(),
    }
  },
}

export async function createLocks({ client, url, setting, ttlMs = 30_000 }) {
  const { create, add, take, release, close } = connectorsByClient[client](url, setting)
  const insertedNames = new Set()
  let ownerCount = 0
  await create()
  return {
    async acquire(name) {
      if (!insertedNames.has(name)) await add([name])
      insertedNames.add(name)
      const owner = `${process.pid}:${++ownerCount}`
      if ((await take([owner, ttlMs, name])) !== 1) throw new Error(`${name} was not free`)
      return async () => {
        if ((await release([name, owner])) !== 1) throw new Error(`${name} was not held`)
      }
    },
    close,
  }
}
