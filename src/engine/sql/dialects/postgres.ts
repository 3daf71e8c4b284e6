import {
  AWAITED_MS,
  KEPT_MS,
  lookIn,
  PAGE,
  type Dialect,
  type Look,
  type Messages,
  type RowId,
} from './dialect.js'

/** The time when it is asked for, not that of the transaction's beginning. Rounded down: nothing ends before its time. */
const NOW = 'floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint'

/** Values go as text and get their types here, so that no driver has to know them. */
const ID = '$1::text::bytea'
const IDS = '$1::text::bytea[]'
const VERSIONS = '$2::text::bigint[]'

/** The statements of PostgreSQL. */
export function postgresDialect(table: string): Dialect {
  return new PostgresDialect(table)
}

class PostgresDialect implements Dialect {
  readonly table: string

  constructor(table: string) {
    this.table = table
  }

  get create(): string {
    return `CREATE TABLE IF NOT EXISTS ${this.table} (
  id       bytea  PRIMARY KEY,
  name     text   NOT NULL,
  version  bigint NOT NULL,
  until_ms bigint NOT NULL,
  gone_ms  bigint NOT NULL,
  wait_ms  bigint NOT NULL DEFAULT 0,
  doc      text   NOT NULL
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000)`
  }

  readonly look: Dialect['look'] = (ids) => ({
    text: `SELECT ${NOW}, encode(t.id, 'hex'), t.version, t.until_ms, t.doc
        FROM (SELECT 1) AS one LEFT JOIN ${this.table} AS t ON t.id = ANY (${IDS})`,
    values: [arrayOf(ids)],
    read: lookIn,
  })

  readonly time: Dialect['time'] = () => ({ text: `SELECT ${NOW}, NULL`, values: [], read: lookIn })

  // The ends are reckoned once more after SET: those of `excluded` are from before the statement may have had to wait for the row.
  // What a release needs, too, is asked for here: in a table without that column nothing is taken that could not be given back.
  // A row that is in use is only read: ON CONFLICT would wait for a transaction that has confirmed it.
  readonly take: Dialect['take'] = ({ id, name, version, text }, leaseMs) => ({
    text: `WITH put AS (
        INSERT INTO ${this.table} AS t (id, name, version, until_ms, gone_ms, doc)
        SELECT ${ID}, $2::text, $3::bigint, ${NOW} + $4::bigint, ${NOW} + $4::bigint, $5::text
          WHERE NOT EXISTS (SELECT 1 FROM ${this.table} WHERE id = ${ID} AND gone_ms > ${NOW})
        ON CONFLICT (id) DO UPDATE SET version = excluded.version,
          until_ms = ${NOW} + $4::bigint, gone_ms = ${NOW} + $4::bigint, doc = excluded.doc
          WHERE t.gone_ms <= ${NOW}
        RETURNING wait_ms)
        SELECT NULL::bigint, NULL::text, NULL::bigint, NULL::bigint, NULL::text FROM put
        UNION ALL
        SELECT ${NOW}, encode(id, 'hex'), version, until_ms, doc FROM ${this.table}
          WHERE id = ${ID} AND NOT EXISTS (SELECT 1 FROM put)`,
    values: [bytes(id), name, version, leaseMs, text],
    read: (answer): boolean | Look | undefined => {
      const [first] = answer.rows
      if (first === undefined) return undefined
      return first[0] === null || lookIn(answer)
    },
  })

  readonly write: Dialect['write'] = (row, was, message) => {
    const { id, name, version, untilMs, goneMs, text } = row
    if (was === undefined)
      return {
        text: `INSERT INTO ${this.table} (id, name, version, until_ms, gone_ms, doc)
            VALUES (${ID}, $2::text, $3::bigint, $4::bigint, $5::bigint, $6::text)
            ON CONFLICT (id) DO NOTHING RETURNING wait_ms`,
        values: [bytes(id), name, version, untilMs, goneMs, text],
        read: ({ count }) => count === 1,
      }
    return {
      text: `WITH w AS (
          UPDATE ${this.table} SET version = $3::bigint, until_ms = $4::bigint, gone_ms = $5::bigint, doc = $6::text
          WHERE id = ${ID} AND version = $2::bigint RETURNING wait_ms > ${NOW} AS waited),
          n AS MATERIALIZED (SELECT pg_notify($7::text, $8::text) FROM w WHERE waited AND $7::text IS NOT NULL)
          SELECT (SELECT count(*) FROM w), (SELECT count(*) FROM n)`,
      values: [
        ...[bytes(id), was, version, untilMs, goneMs, text],
        ...[message?.channel ?? null, message?.payload ?? null],
      ],
      read: ({ rows }) => Number(rows[0]?.[0]) === 1,
    }
  }

  // The setting is that of this statement's transaction alone. Waiting for the disk would only make the next one wait, too.
  readonly end: Dialect['end'] = ({ id, was, version, goneMs, text, message }) => ({
    text: `WITH s AS MATERIALIZED (SELECT set_config('synchronous_commit', 'off', true) AS c),
        r AS (
          UPDATE ${this.table} SET version = $3::bigint, until_ms = 0, gone_ms = $4::bigint, doc = $5::text FROM s
          WHERE id = ${ID} AND version = $2::bigint AND until_ms > ${NOW} AND s.c = 'off'
          RETURNING wait_ms > ${NOW} AS waited),
        n AS MATERIALIZED (SELECT pg_notify($6::text, $7::text) FROM r WHERE waited AND $6::text IS NOT NULL)
        SELECT (SELECT count(*) FROM r), (SELECT count(*) FROM n)`,
    values: [bytes(id), was, version, goneMs, text, message?.channel ?? null, message?.payload ?? null],
    read: ({ rows }) => Number(rows[0]?.[0]) === 1,
  })

  // A row that a transaction has confirmed is locked until its COMMIT: the others must not wait for that.
  readonly renew: Dialect['renew'] = (rows, { ttlMs, step }) => ({
    text: `UPDATE ${this.table} SET version = version + $4::bigint,
          until_ms = greatest(until_ms, ${NOW} + $3::bigint), gone_ms = greatest(gone_ms, ${NOW} + $3::bigint)
        WHERE id IN (SELECT id FROM ${this.table}
          WHERE id = ANY (${IDS}) AND version = ANY (${VERSIONS}) AND until_ms > ${NOW} FOR UPDATE SKIP LOCKED)
        RETURNING encode(id, 'hex')`,
    values: [arrayOf(rows.map(({ id }) => id)), versionsOf(rows), ttlMs, step],
    read: (answer) => new Set(answer.rows.map(([id]) => String(id))),
  })

  readonly lock: Dialect['lock'] = (ids) => ({
    text: `SELECT 1 FROM ${this.table} WHERE id = ANY (${IDS}) ORDER BY id FOR UPDATE`,
    values: [arrayOf(ids)],
    read: () => undefined,
  })

  readonly put: Dialect['put'] = ({ id, name, version, text }, ttlMs) => ({
    text: `INSERT INTO ${this.table} AS t (id, name, version, until_ms, gone_ms, doc)
        VALUES (${ID}, $2::text, $3::bigint, ${NOW} + $4::bigint, ${NOW} + $4::bigint, $5::text)
        ON CONFLICT (id) DO UPDATE SET version = excluded.version,
          until_ms = excluded.until_ms, gone_ms = excluded.gone_ms, doc = excluded.doc`,
    values: [bytes(id), name, version, ttlMs, text],
    read: () => undefined,
  })

  readonly page: Dialect['page'] = (after) => ({
    text: `SELECT encode(id, 'hex'), name FROM ${this.table}
        WHERE id > ${ID} AND until_ms > ${NOW} ORDER BY id LIMIT ${String(PAGE)}`,
    values: [bytes(after)],
    read: ({ rows }) => rows.map(([id, name]) => ({ id: String(id), name: String(name) })),
  })

  readonly stale: Dialect['stale'] = () => ({
    text: `SELECT encode(id, 'hex'), version FROM ${this.table}
        WHERE gone_ms < ${NOW} - ${String(KEPT_MS)} AND wait_ms < ${NOW} LIMIT ${String(PAGE)}`,
    values: [],
    read: ({ rows }) => rows.map(([id, version]) => ({ id: String(id), version: Number(version) })),
  })

  readonly remove: Dialect['remove'] = (rows) => ({
    text: `DELETE FROM ${this.table} WHERE id = ANY (${IDS}) AND version = ANY (${VERSIONS}) AND wait_ms < ${NOW}`,
    values: [arrayOf(rows.map(({ id }) => id)), versionsOf(rows)],
    read: () => undefined,
  })
}

/** The statements for LISTEN and NOTIFY. Channels do not depend on the table. */
export const POSTGRES_MESSAGES: Messages = {
  await:
    ({ id, name, version }) =>
    ({ table }) => ({
      text: `INSERT INTO ${table} AS t (id, name, version, until_ms, gone_ms, wait_ms, doc)
          VALUES (${ID}, $2::text, $3::bigint, 0, 0, ${NOW} + ${String(AWAITED_MS)}, '')
          ON CONFLICT (id) DO UPDATE SET wait_ms = excluded.wait_ms
            WHERE t.wait_ms < ${NOW} + ${String(AWAITED_MS / 2)}`,
      values: [bytes(id), name, version],
      read: () => undefined,
    }),
  tell: ({ channel, payload }) => ({
    text: 'SELECT pg_notify($1::text, $2::text)',
    values: [channel, payload],
    read: () => undefined,
  }),
}

function bytes(id: RowId): string {
  return `\\x${id}`
}

/** As PostgreSQL writes an array of bytes; the backslash has to be said twice in it. */
function arrayOf(ids: readonly RowId[]): string {
  return `{${ids.map((id) => `"\\\\x${id}"`).join(',')}}`
}

function versionsOf(rows: readonly { readonly version: number }[]): string {
  return `{${rows.map(({ version }) => String(version)).join(',')}}`
}
