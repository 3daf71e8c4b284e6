import { KEPT_MS, lookIn, PAGE, type Dialect, type RowId } from './dialect.js'

/** Universal time, unlike UNIX_TIMESTAMP(NOW(3)), which jumps where summer time ends. It is that of the statement's beginning. */
const NOW = `(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000)`

/** The statements of MySQL and MariaDB. Ids and texts go as bytes, which every `sql_mode` reads alike. */
export function mysqlDialect(table: string): Dialect {
  return new MysqlDialect(table)
}

class MysqlDialect implements Dialect {
  readonly table: string

  constructor(table: string) {
    this.table = table
  }

  get create(): string {
    return `CREATE TABLE IF NOT EXISTS ${this.table} (
  id       BINARY(32)   NOT NULL PRIMARY KEY,
  name     TEXT CHARACTER SET utf8mb4 NOT NULL,
  version  BIGINT       NOT NULL,
  until_ms BIGINT       NOT NULL,
  gone_ms  BIGINT       NOT NULL,
  doc      MEDIUMBLOB   NOT NULL
) ENGINE = InnoDB`
  }

  // Before a row is added it is looked for. Without a primary key two could add the same one, and both would have the lock: the
  // server refuses the hint where the table has none.
  readonly look: Dialect['look'] = (ids) => ({
    text: `SELECT ${NOW}, LOWER(HEX(id)), version, until_ms, doc
        FROM (SELECT 1) AS one LEFT JOIN ${this.table} FORCE INDEX (PRIMARY) ON id IN (${marks(ids)})`,
    values: ids.map(bytes),
    read: (answer) => lookIn(answer, textIn),
  })

  readonly time: Dialect['time'] = () => ({ text: `SELECT ${NOW}, NULL`, values: [], read: lookIn })

  readonly take: Dialect['take'] = ({ id, version, text }, leaseMs) => ({
    text: `UPDATE ${this.table} SET version = ?, until_ms = ${NOW} + ?, gone_ms = ${NOW} + ?, doc = ?
        WHERE id = ? AND gone_ms <= ${NOW}`,
    values: [version, leaseMs, leaseMs, Buffer.from(text), bytes(id)],
    read: ({ count }) => count === 1 || undefined,
  })

  readonly write: Dialect['write'] = ({ id, name, version, untilMs, goneMs, text }, was) =>
    was === undefined
      ? {
          text: `INSERT INTO ${this.table} (id, name, version, until_ms, gone_ms, doc) VALUES (?, ?, ?, ?, ?, ?)`,
          values: [bytes(id), Buffer.from(name), version, untilMs, goneMs, Buffer.from(text)],
          read: ({ count }) => count === 1,
        }
      : {
          text: `UPDATE ${this.table} SET version = ?, until_ms = ?, gone_ms = ?, doc = ? WHERE id = ? AND version = ?`,
          values: [version, untilMs, goneMs, Buffer.from(text), bytes(id), was],
          read: ({ count }) => count === 1,
        }

  readonly end: Dialect['end'] = ({ id, was, version, goneMs, text }) => ({
    text: `UPDATE ${this.table} SET version = ?, until_ms = 0, gone_ms = ?, doc = ?
        WHERE id = ? AND version = ? AND until_ms > ${NOW}`,
    values: [version, goneMs, Buffer.from(text), bytes(id), was],
    read: ({ count }) => count === 1,
  })

  // The version changes with each renewal: the time is that of the statement's beginning, and the statement may have had to wait
  // for the row while somebody else found it expired. Without the hint it may wait for any other row, too.
  readonly renew: Dialect['renew'] = (rows, { ttlMs, step }) => ({
    text: `UPDATE ${this.table} FORCE INDEX (PRIMARY) SET version = version + ?,
          until_ms = GREATEST(until_ms, ${NOW} + ?), gone_ms = GREATEST(gone_ms, ${NOW} + ?)
        WHERE id IN (${marks(rows)}) AND version IN (${marks(rows)}) AND until_ms > ${NOW}`,
    values: [step, ttlMs, ttlMs, ...rows.map(({ id }) => bytes(id)), ...rows.map(({ version }) => version)],
    read: ({ count }) => {
      const all = new Set(rows.map(({ id }) => id))
      if (count === 0) return new Set()
      return count === all.size ? all : undefined
    },
  })

  readonly lock: Dialect['lock'] = (ids) => ({
    text: `SELECT 1 FROM ${this.table} FORCE INDEX (PRIMARY) WHERE id IN (${marks(ids)}) ORDER BY id FOR UPDATE`,
    values: ids.map(bytes),
    read: () => undefined,
  })

  readonly put: Dialect['put'] = ({ id, name, version, text }, ttlMs) => ({
    text: `INSERT INTO ${this.table} (id, name, version, until_ms, gone_ms, doc)
        VALUES (?, ?, ?, ${NOW} + ?, ${NOW} + ?, ?)
        ON DUPLICATE KEY UPDATE version = VALUES(version), until_ms = VALUES(until_ms), gone_ms = VALUES(gone_ms),
          doc = VALUES(doc)`,
    values: [bytes(id), Buffer.from(name), version, ttlMs, ttlMs, Buffer.from(text)],
    read: () => undefined,
  })

  readonly page: Dialect['page'] = (after) => ({
    text: `SELECT LOWER(HEX(id)), CAST(name AS BINARY) FROM ${this.table}
        WHERE id > ? AND until_ms > ${NOW} ORDER BY id LIMIT ${String(PAGE)}`,
    values: [bytes(after)],
    read: ({ rows }) => rows.map(([id, name]) => ({ id: String(id), name: textIn(name) })),
  })

  readonly stale: Dialect['stale'] = () => ({
    text: `SELECT LOWER(HEX(id)), version FROM ${this.table}
        WHERE gone_ms < ${NOW} - ${String(KEPT_MS)} LIMIT ${String(PAGE)}`,
    values: [],
    read: ({ rows }) => rows.map(([id, version]) => ({ id: String(id), version: Number(version) })),
  })

  readonly remove: Dialect['remove'] = (rows) => ({
    text: `DELETE t FROM ${this.table} AS t FORCE INDEX (PRIMARY) WHERE id IN (${marks(rows)}) AND version IN (${marks(rows)})`,
    values: [...rows.map(({ id }) => bytes(id)), ...rows.map(({ version }) => version)],
    read: () => undefined,
  })
}

function bytes(id: RowId): Buffer {
  return Buffer.from(id, 'hex')
}

function marks({ length }: readonly unknown[]): string {
  return Array.from({ length }, () => '?').join(', ')
}

function textIn(bytes: unknown): string {
  return Buffer.isBuffer(bytes) ? bytes.toString() : String(bytes)
}
