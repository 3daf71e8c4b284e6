import { join } from 'node:path'
import pg from 'pg'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.js'
import { copyInitialData } from './initial-data.js'
import { type DatabaseOptions, type DatabaseServer, startServer } from './server.js'

// Without the compiler, which `tools/servers/databases.mjs` leaves out.
const DEFAULTS = { jit: 'off', listen_addresses: '127.0.0.1', unix_socket_directories: '' }
const FAST = { fsync: 'off', synchronous_commit: 'off', full_page_writes: 'off' }

export interface PostgresOptions extends DatabaseOptions {
  /** Fills `dir`/data. Omitted: the data of a new server. */
  readonly prepare?: ((dir: string) => Promise<void>) | undefined
}

/** Starts a PostgreSQL and resolves when it takes logins. */
export function startPostgres(options: PostgresOptions = {}): Promise<DatabaseServer> {
  const programs = binDirectoryOf('postgres', options.version)
  const settings = { ...DEFAULTS, ...(options.fast === true ? FAST : {}), ...options.settings }
  const given = Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`])
  const recipe = {
    name: 'postgres',
    prepare: options.prepare ?? ((dir: string) => copyInitialData(dir, initCommand(programs))),
    program: join(programs, 'postgres'),
    args: (dir: string, port: number) => ['-D', join(dir, 'data'), '-p', String(port), ...given],
    url: (port: number) => urlOf('postgres', port, 'postgres'),
    logIn,
    shutdownSignal: 'SIGINT' as const,
  }
  return startServer(recipe, options)
}

function initCommand(programs: string) {
  const how = ['-A', 'scram-sha-256', '-E', 'UTF8', '--locale=C', '--no-sync', '-U', USER]
  const args = (dir: string) => [...how, '--pwfile', join(dir, 'password'), '-D', join(dir, 'data')]
  return { program: join(programs, 'initdb'), args, files: { password: PASSWORD } }
}

/** One login, as a user has it. Also for a pooler. */
export async function logIn(connectionString: string): Promise<void> {
  const client = new pg.Client({ connectionString })
  client.on('error', () => undefined)
  await client.connect()
  await client.query('SELECT 1')
  await client.end()
}
