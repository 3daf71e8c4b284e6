/** The database servers that the benchmarks run on. */
import { startMariadb } from '../../test/support/databases/mysql.ts'
import { startPostgres } from '../../test/support/databases/postgres.ts'
import type { DatabaseServer } from '../../test/support/databases/server.ts'
import { ensureDatabase } from '../../tools/servers/databases.mjs'
import type { Contender } from '../contenders/index.mjs'

export interface Database {
  readonly name: string
  readonly client: Contender['client']
  readonly start: () => Promise<DatabaseServer>
}

export const DATABASES: readonly Database[] = [
  { name: 'PostgreSQL', client: 'pg', start: () => installAndStartServer('postgres', startPostgres) },
  { name: 'MariaDB', client: 'mysql2', start: () => installAndStartServer('mariadb', startMariadb) },
]

/** Returns a server's URL. MariaDB's gets the `mysql:` scheme, which mysql2 expects. */
export function urlOf({ url }: DatabaseServer): string {
  return url.replace(/^mariadb/, 'mysql')
}

async function installAndStartServer(
  program: string,
  start: () => Promise<DatabaseServer>,
): Promise<DatabaseServer> {
  await ensureDatabase(program)
  return start()
}
