// The parameters with which other tools choose a PostgreSQL schema. pg ignores all of them.
import { abbreviate } from '../../util/abbreviate.ts'
import { invalidAddress, MOVE_ADVICE, type Parameter } from './syntax.ts'
import { normaliseName } from './tls.ts'

/** The normalised spellings of Prisma, JDBC, Rails and the drivers that pass parameters to the server. */
const SCHEMA_PARAMETERS = ['schema', 'currentschema', 'schemasearchpath', 'searchpath']
const SEARCH_PATH_OPTION = /(?:-c\s*|--)search[_-]path=((?:\\.|\S)+)/gi

/**
 * Returns a parameter that asks for a schema which the connection would not use. `options` are the server options that pg
 * sends. A `role` counts, because the default search path begins with the schema of the role's name.
 */
export function findIgnoredSchema(parameters: readonly Parameter[], options = ''): Parameter | undefined {
  const searchPath = [...options.matchAll(SEARCH_PATH_OPTION)].at(-1)?.[1] ?? 'public'
  // Prisma adds `schema=public` to the address of every new project, so that says nothing.
  const inEffect = ['public', firstSchemaOf(searchPath.replaceAll('\\', ''))]
  return parameters.find(({ name, value }) =>
    SCHEMA_PARAMETERS.includes(normaliseName(name))
      ? !inEffect.includes(firstSchemaOf(value))
      : name === 'role' && value !== '',
  )
}

/** Returns the schema in which a search path creates tables, unless the user has a schema of their own name. */
function firstSchemaOf(searchPath: string): string {
  const schemas = searchPath.split(',').map((name) => name.trim().replace(/^(["'])(.*)\1$/, '$2'))
  return schemas.find((name) => name !== '$user' && name !== '') ?? 'public'
}

/** Creates the error for the result of {@link findIgnoredSchema}. `table` is the name of the lock table. */
export function ignoredSchemaError({ label }: Parameter, table: string): TypeError {
  return invalidAddress(
    `has ${label}, which pg ignores, so the locks have been in the login's default schema. (With postgres.js, ` +
      `search_path and role took effect.) To keep them where they are, find the schema that has ${abbreviate(table)} in the ` +
      `view pg_tables, and write SCHEMA.${abbreviate(table)} in the option table, or with --table in the CLI. ${MOVE_ADVICE}`,
  )
}
