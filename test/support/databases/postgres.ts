import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.js'
import { copyInitialData } from './initial-data.js'
import { type DatabaseOptions, type DatabaseServer, startServer } from './server.js'

// JIT is off because `tools/servers/databases.mjs` does not install the compiler.
const DEFAULTS = { jit: 'off', listen_addresses: '127.0.0.1', unix_socket_directories: '' }
const FAST = { fsync: 'off', synchronous_commit: 'off', full_page_writes: 'off' }

export interface PostgresOptions extends DatabaseOptions {
  /** Fills `dir`/data. Defaults to a freshly initialized data directory. */
  readonly prepare?: ((dir: string) => Promise<void>) | undefined
}

/** Starts PostgreSQL and resolves once it accepts logins. */
export function startPostgres(options: PostgresOptions = {}): Promise<DatabaseServer> {
  const programs = binDirectoryOf('postgres', options.version)
  const settings = { ...DEFAULTS, ...(options.fast === true ? FAST : {}), ...options.settings }
  const given = Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`])
  const spec = {
    name: 'postgres',
    prepare: async (dir: string) => {
      await (options.prepare?.(dir) ?? copyInitialData(dir, initCommand(programs)))
      if (options.trust === true)
        writeFileSync(join(dir, 'data/pg_hba.conf'), 'host all all 127.0.0.1/32 trust\n')
    },
    program: join(programs, 'postgres'),
    args: (dir: string, port: number) => ['-D', join(dir, 'data'), '-p', String(port), ...given],
    url: (port: number) => urlOf('postgres', port, 'postgres'),
    logIn,
    shutdownSignal: 'SIGINT' as const,
  }
  return startServer(spec, options)
}

function initCommand(programs: string) {
  const how = ['-A', 'scram-sha-256', '-E', 'UTF8', '--locale=C', '--no-sync', '-U', USER]
  const args = (dir: string) => [...how, '--pwfile', join(dir, 'password'), '-D', join(dir, 'data')]
  return { program: join(programs, 'initdb'), args, files: { password: PASSWORD } }
}

/** Logs in to PostgreSQL or a pooler and runs one query. */
export async function logIn(connectionString: string): Promise<void> {
  const client = new pg.Client({ connectionString })
  client.on('error', () => undefined)
  await client.connect()
  await client.query('SELECT 1')
  await client.end()
}
