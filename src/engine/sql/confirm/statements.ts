import type { SqlDriver } from '../connections/port.js'
import type { RowId } from '../dialects/dialect.js'

/** The statements that run on the caller's connection. They have no placeholders, whose syntax differs by library. */
export interface ConfirmStatements {
  /** Locks a row until the transaction ends, and reads it. */
  lock(table: string, id: RowId): string
}

/** The statements by kind of database. */
export const STATEMENTS: Readonly<Record<SqlDriver['dialect'], ConfirmStatements>> = {
  postgres: {
    lock: (table, id) =>
      `SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint AS now_ms, until_ms, doc FROM ${table} WHERE id = decode('${id}', 'hex') FOR UPDATE`,
  },
  mysql: {
    lock: (table, id) =>
      `SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000 AS now_ms, until_ms, CONVERT(doc USING utf8mb4) AS doc FROM ${table} WHERE id = X'${id}' FOR UPDATE`,
  },
}
