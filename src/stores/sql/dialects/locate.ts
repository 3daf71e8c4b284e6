import { selectOnPrimary } from '../connections/mysql-primary.ts'
import type { Query } from './dialect.ts'

/** How the server resolves a table name that has no schema. On MySQL and MariaDB, a schema is a database. */
export interface SchemaResolution {
  /**
   * The schema that contains the table, or in which CREATE TABLE would create it. Undefined if the session
   * has no default schema.
   */
  readonly schema: string | undefined
  /** PostgreSQL: all schemas with a table of that name, including those that the user cannot access. */
  readonly candidates: readonly string[]
  /** PostgreSQL only: the real name of the database. The name in the address may be a pooler's alias. */
  readonly database?: string | undefined
}

/** PostgreSQL's alias for the session's temporary schema. The real name, `pg_temp_N`, differs per session. */
export const TEMPORARY_SCHEMA = 'pg_temp'

/**
 * Builds the query that finds the lock table's schema on PostgreSQL. The result is the first schema in the
 * search path that contains the table. If none does, it is the first schema in the path.
 *
 * The query reads the search path with `current_schemas(false)`, which omits inaccessible schemas and the
 * implicit temporary schema. Behind a connection pooler, the temporary schema may contain another client's
 * table of the same name.
 */
export function locateOnPostgres(name: string): Query<SchemaResolution> {
  return {
    text: `WITH named AS (
          SELECT n.nspname, c.relpersistence, array_position(current_schemas(false), n.nspname) AS rank
          FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
          WHERE c.relname = $1::text::name AND c.relkind IN ('r', 'p', 'v', 'f'))
        SELECT own.nspname::text, named.nspname::text, current_database()::text
        FROM (SELECT coalesce((SELECT nspname FROM named WHERE rank > 0 ORDER BY rank LIMIT 1), current_schema())) AS own (nspname)
        LEFT JOIN named ON named.relpersistence <> 't' ORDER BY named.nspname`,
    values: [name],
    parse: ({ rows }) => ({
      schema: parseName(rows[0]?.[0])?.replace(/^pg_temp_\d+$/, TEMPORARY_SCHEMA),
      candidates: rows.flatMap(([, schema]) => parseName(schema) ?? []),
      database: parseName(rows[0]?.[2]),
    }),
  }
}

/**
 * Builds the lookup for a PostgreSQL table whose name includes its schema. The result's `schema` is undefined if that
 * schema does not exist.
 */
export function findSchemaOnPostgres(schema: string): Query<SchemaResolution> {
  return {
    text: 'SELECT to_regnamespace(quote_ident($1::text))::text, current_database()::text',
    values: [schema],
    parse: ({ rows }) => ({
      schema: rows[0]?.[0] === null ? undefined : schema,
      candidates: [],
      database: parseName(rows[0]?.[1]),
    }),
  }
}

/**
 * Reads the current database, since MySQL and MariaDB have no search path. The name is read as bytes to avoid
 * character set conversion.
 */
export function locateOnMysql(): Query<SchemaResolution> {
  return {
    text: selectOnPrimary('CAST(DATABASE() AS BINARY)'),
    values: [],
    parse: ({ rows }) => ({ schema: parseName(rows[0]?.[0]), candidates: [] }),
  }
}

function parseName(cell: unknown): string | undefined {
  if (Buffer.isBuffer(cell)) return cell.toString()
  return typeof cell === 'string' ? cell : undefined
}
