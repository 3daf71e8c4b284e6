import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.ts'
import { copyInitialData } from './initial-data.ts'
import { type DatabaseOptions, type DatabaseServer, startServer } from './server.ts'

const DEFAULTS = {
  // `tools/servers/databases.mjs` does not install the compiler.
  jit: 'off',
  // Uses files in the data directory. A killed server would leave the default kind behind in /dev/shm.
  dynamic_shared_memory_type: 'mmap',
  listen_addresses: '127.0.0.1',
  unix_socket_directories: '',
}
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
    onReady: freeSegmentOnExit,
    shutdownSignal: 'SIGINT' as const,
  }
  return startServer(spec, options)
}

/** Makes the kernel free the server's System V memory segment when its last process ends, even by SIGKILL. */
function freeSegmentOnExit(dir: string): void {
  // The seventh line has the segment's key and id.
  const line = readFileSync(join(dir, 'data/postmaster.pid'), 'utf8').split('\n')[6]
  const id = line?.trim().split(/\s+/)[1]
  if (id !== undefined) spawnSync('ipcrm', ['-m', id])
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
