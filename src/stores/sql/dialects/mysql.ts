import { SqlConflict } from '../connections/errors.js'
import type { SqlValue } from '../connections/driver.js'
import {
  EMPTY_ROW_RETENTION_MS,
  MAX_EXPIRY_MS,
  parseSnapshot,
  parseNames,
  PAGE_SIZE,
  type Dialect,
  type Query,
  type RowId,
  type RowVersion,
  type CompareAndSet,
} from './dialect.js'
import { reservationIdOf } from './names.js'

/**
 * The statement's start time in epoch milliseconds. Computed in UTC, because UNIX_TIMESTAMP(NOW(3)) jumps when
 * daylight saving time ends.
 */
const NOW_MS_SQL = `(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000)`
/**
 * A locking clause that fails at once if a row is locked. Servers without NOWAIT ignore both conditional comments, and
 * wait for `innodb_lock_wait_timeout`.
 */
const NOWAIT = 'FOR UPDATE /*!80001 NOWAIT */ /*M!100300 NOWAIT */'

/**
 * Returns the statement builder for MySQL and MariaDB. Ids and strings are sent as bytes, which no `sql_mode`
 * reinterprets.
 */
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

  // The SELECT names the primary key in an index hint, so that it fails if the table has none. Without a
  // primary key, two processes could insert the same row and both hold the lock. Inserts need no such check,
  // because a read always precedes them.
  readonly read: Dialect['read'] = (ids, cached = new Map()) => {
    const cachedVersionTuples = Array.from(cached, ([id, { version }]) => sql`(${[idBytes(id), version]})`)
    const docColumnSql =
      cachedVersionTuples.length === 0 ? 'doc' : sql`IF((id, version) IN (${cachedVersionTuples}), NULL, doc)`
    return { ...this.#select(ids, docColumnSql), parse: (result) => parseSnapshot(result, cached) }
  }

  readonly readTime: Dialect['readTime'] = () => ({
    text: `SELECT ${NOW_MS_SQL}, NULL`,
    values: [],
    parse: parseSnapshot,
  })

  // Limit the wait for the row locks with a statement timeout, because `innodb_lock_wait_timeout` accepts
  // only whole seconds. The `/*M!` comment sets the timeout on MariaDB, and the `/*+` hint sets it on MySQL.
  // MySQL never waits longer than one second, which is the `innodb_lock_wait_timeout` of our sessions.
  readonly lock: Dialect['lock'] = (ids, waitMs) => {
    const { text, values } = this.#select(ids, 'doc')
    if (waitMs === 0) return { text: `${text} ${NOWAIT}`, values, parse: parseSnapshot }
    const waitSeconds = waitMs / 1_000
    const selectWithTimeout = `/*M!100102 SET STATEMENT max_statement_time = ${String(waitSeconds)},
          innodb_lock_wait_timeout = ${String(Math.ceil(waitSeconds))} FOR */
        SELECT /*+ MAX_EXECUTION_TIME(${String(waitMs)}) */`
    return { text: `${text.replace('SELECT', selectWithTimeout)} FOR UPDATE`, values, parse: parseSnapshot }
  }

  readonly insert: Dialect['insert'] = (rows) => {
    const tuples = rows.map(
      ({ id, name, version, untilMs, goneMs, doc }) =>
        sql`(${[idBytes(id), Buffer.from(name), version, untilMs, goneMs, Buffer.from(doc)]})`,
    )
    return toAllOrNothingQuery(
      rows,
      sql`INSERT INTO ${this.table} (id, name, version, until_ms, gone_ms, doc) VALUES ${tuples}`,
    )
  }

  readonly update: Dialect['update'] = (rows) =>
    this.#updateAll(rows, {
      set: sql`until_ms = ${valueByRowId(rows, (row) => row.untilMs)}, gone_ms = ${valueByRowId(rows, (row) => row.goneMs)},
          doc = ${docExpression(rows)}`,
      where: buildVersionCondition(rows),
    })

  // This statement grants free locks by updating their existing rows. A lock that has no row yet is granted
  // by `insert` instead.
  readonly take: Dialect['take'] = (rows) => {
    const reservationIds = rows.map(({ id }) => idBytes(reservationIdOf(id)))
    return this.#updateAll(rows, {
      set: sql`until_ms = ${leaseEndExpression(rows)}, gone_ms = ${leaseEndExpression(rows)}, doc = ${docExpression(rows)}`,
      where: sql`id IN (${idsOf(rows)}) AND gone_ms <= ${NOW_MS_SQL}`,
      unless: sql`id IN (${reservationIds}) AND gone_ms > ${NOW_MS_SQL}`,
    })
  }

  // Ignores the rows' `durable` flag, because InnoDB cannot commit a single transaction asynchronously.
  readonly release: Dialect['release'] = (rows) =>
    this.#updateAll(rows, {
      set: sql`until_ms = 0, gone_ms = GREATEST(${valueByRowId(rows, (row) => row.goneMs)}, ${NOW_MS_SQL}), doc = ${docExpression(rows)}`,
      where: sql`${buildVersionCondition(rows)} AND until_ms > ${NOW_MS_SQL}`,
    })

  readonly renew: Dialect['renew'] = (rows) =>
    this.#updateAll(rows, {
      set: sql`until_ms = GREATEST(until_ms, ${leaseEndExpression(rows)}), gone_ms = GREATEST(gone_ms, ${leaseEndExpression(rows)})`,
      where: sql`${buildVersionCondition(rows)} AND until_ms > ${NOW_MS_SQL}`,
    })

  readonly upsert: Dialect['upsert'] = ({ id, name, version, doc }, ttlMs) => ({
    text: `INSERT INTO ${this.table} (id, name, version, until_ms, gone_ms, doc)
        VALUES (?, ?, ?, ${NOW_MS_SQL} + ?, ${NOW_MS_SQL} + ?, ?)
        ON DUPLICATE KEY UPDATE version = VALUES(version), until_ms = VALUES(until_ms), gone_ms = VALUES(gone_ms),
          doc = VALUES(doc)`,
    values: [idBytes(id), Buffer.from(name), version, ttlMs, ttlMs, Buffer.from(doc)],
    parse: () => undefined,
  })

  readonly listNames: Dialect['listNames'] = (afterId) => ({
    text: `SELECT LOWER(HEX(id)), IF(until_ms > ${NOW_MS_SQL}, CAST(name AS BINARY), NULL) FROM ${this.table}
        WHERE id > ? ORDER BY id LIMIT ${String(PAGE_SIZE)}`,
    values: [idBytes(afterId)],
    parse: parseNames,
  })

  readonly listStale: Dialect['listStale'] = (afterId) => ({
    text: `SELECT LOWER(HEX(id)), version FROM ${this.table}
        WHERE id > ? AND gone_ms < ${NOW_MS_SQL} - ${String(EMPTY_ROW_RETENTION_MS)} ORDER BY id LIMIT ${String(PAGE_SIZE)}`,
    values: [idBytes(afterId)],
    parse: ({ rows }) => rows.map(([id, version]) => ({ id: String(id), version: Number(version) })),
  })

  // Use the multi-table syntax (`DELETE t FROM`), because a plain DELETE does not accept an index hint.
  readonly remove: Dialect['remove'] = (rows) => {
    const where = sql`id IN (${idsOf(rows)}) AND version IN (${rows.map(({ version }) => version)})`
    const statement = sql`DELETE t FROM ${this.table} AS t FORCE INDEX (PRIMARY) WHERE ${where} AND ${this.#lockAndCount(where)} > 0`
    return { ...statement, parse: () => undefined }
  }

  #select(ids: readonly RowId[], doc: Fragment | string): Fragment {
    return sql`SELECT ${NOW_MS_SQL}, LOWER(HEX(id)), version, until_ms, ${doc}
        FROM (SELECT 1) AS one LEFT JOIN ${this.table} FORCE INDEX (PRIMARY) ON id IN (${ids.map(idBytes)})`
  }

  /**
   * Builds an UPDATE that writes either all given rows or none. MySQL reports only how many rows were
   * updated, so after a partial update we could not tell which ones. Reading them back is unreliable, because
   * another program may overwrite them first. The statement therefore locks and counts the matching rows
   * before it writes.
   */
  #updateAll(rows: readonly RowVersion[], { set, where, unless }: UpdateClauses): Query<ReadonlySet<RowId>> {
    const unlessClause = unless === undefined ? '' : sql`AND ${this.#lockAndCount(unless)} = 0`
    return toAllOrNothingQuery(
      rows,
      sql`UPDATE ${this.table} FORCE INDEX (PRIMARY) SET ${set}, version = ${valueByRowId(rows, (row) => row.version)}
          WHERE ${this.#lockAndCount(where)} = ${[rows.length]} ${unlessClause} AND ${where}`,
    )
  }

  /**
   * Builds a subquery that locks and counts the matching rows before the outer statement runs. The subquery
   * is nested twice, because MySQL otherwise forbids reading the table that is being updated. The index hint
   * keeps the server from scanning and locking other rows.
   */
  #lockAndCount(where: Fragment): Fragment {
    return sql`(SELECT n FROM (SELECT COUNT(*) AS n FROM ${this.table} FORCE INDEX (PRIMARY) WHERE ${where} ${NOWAIT}) AS locked)`
  }
}

/** Part of a statement, with the values of its placeholders. */
interface Fragment {
  readonly text: string
  readonly values: readonly SqlValue[]
}

interface UpdateClauses {
  readonly set: Fragment
  readonly where: Fragment
  /**
   * An optional condition that cancels the UPDATE. If any row in the table matches it, nothing is written.
   */
  readonly unless?: Fragment
}

/**
 * A template tag that builds a SQL fragment. An interpolated array becomes a comma-separated list. Numbers
 * and Buffers in that array are sent as parameters.
 */
function sql(
  literals: TemplateStringsArray,
  ...parts: readonly (string | Fragment | readonly (number | Buffer | Fragment)[])[]
): Fragment {
  const values: SqlValue[] = []
  const render = (part: string | number | Buffer | Fragment): string => {
    if (typeof part === 'string') return part
    const { text, values: partValues } =
      typeof part === 'number' || Buffer.isBuffer(part) ? { text: '?', values: [part] } : part
    values.push(...partValues)
    return text
  }
  const renderedParts = parts.map((part) =>
    typeof part === 'string' || 'text' in part ? render(part) : part.map(render).join(', '),
  )
  return { text: String.raw({ raw: literals }, ...renderedParts), values }
}

function toAllOrNothingQuery(rows: readonly RowVersion[], statement: Fragment): Query<ReadonlySet<RowId>> {
  return {
    ...statement,
    parse: ({ count }) => {
      if (count === 0) throw new SqlConflict('write-conflict', undefined)
      if (count !== rows.length)
        throw new Error(`The database wrote ${String(count)} of ${String(rows.length)} rows`)
      return new Set(rows.map(({ id }) => id))
    },
  }
}

/**
 * Builds a SQL expression that gives each row its own value in a multi-row UPDATE. The expression is a CASE
 * on the row id, or a single placeholder if all rows get the same value.
 */
function valueByRowId<R extends RowVersion>(
  rows: readonly R[],
  valueOf: (row: R) => number | string,
): Fragment {
  const toSqlValue = (row: R): SqlValue => {
    const value = valueOf(row)
    return typeof value === 'string' ? Buffer.from(value) : value
  }
  const [first] = rows
  if (first !== undefined && rows.every((row) => valueOf(row) === valueOf(first)))
    return { text: '?', values: [toSqlValue(first)] }
  return {
    text: `CASE id ${'WHEN ? THEN ? '.repeat(rows.length)}END`,
    values: rows.flatMap((row) => [idBytes(row.id), toSqlValue(row)]),
  }
}

function buildVersionCondition(rows: readonly CompareAndSet[]): Fragment {
  return sql`id IN (${idsOf(rows)}) AND version = ${valueByRowId(rows, (row) => row.expected)}`
}

function leaseEndExpression(rows: readonly (RowVersion & { readonly leaseMs: number })[]): Fragment {
  return sql`LEAST(${NOW_MS_SQL} + ${valueByRowId(rows, (row) => row.leaseMs)}, ${String(MAX_EXPIRY_MS)})`
}

function docExpression(rows: readonly (RowVersion & { readonly doc: string })[]): Fragment {
  return valueByRowId(rows, (row) => row.doc)
}

function idsOf(rows: readonly RowVersion[]): readonly Buffer[] {
  return rows.map(({ id }) => idBytes(id))
}

function idBytes(id: RowId): Buffer {
  return Buffer.from(id, 'hex')
}
