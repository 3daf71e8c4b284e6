import { chownSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.ts'
import { logIn } from './postgres.ts'
import { SERVER_USER } from './processes.ts'
import { type DatabaseServer, type ServerOptions, startServer } from './server.ts'

export interface PgbouncerOptions extends ServerOptions {
  /** The upstream PostgreSQL server. */
  readonly server: { readonly port: number }
  /** PgBouncer's `pool_mode`. Defaults to `transaction`. */
  readonly mode?: 'session' | 'transaction' | 'statement' | undefined
}

/** Starts PgBouncer in front of a PostgreSQL server and resolves once it accepts logins. */
export function startPgbouncer(options: PgbouncerOptions): Promise<DatabaseServer> {
  const { server, mode = 'transaction' } = options
  const spec = {
    name: 'pgbouncer',
    prepare: (dir: string) => {
      write(join(dir, 'users'), `"${USER}" "${PASSWORD}"\n`)
    },
    program: join(binDirectoryOf('pgbouncer', undefined), 'pgbouncer'),
    args: (dir: string, port: number) => {
      const settings = {
        listen_addr: '127.0.0.1',
        listen_port: port,
        unix_socket_dir: '',
        auth_type: 'scram-sha-256',
        auth_file: join(dir, 'users'),
        pool_mode: mode,
        ...options.settings,
      }
      const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}`)
      const databases = ['[databases]', `* = host=127.0.0.1 port=${server.port}`]
      write(join(dir, 'pgbouncer.ini'), [...databases, '[pgbouncer]', ...lines, ''].join('\n'))
      return [join(dir, 'pgbouncer.ini')]
    },
    url: (port: number) => urlOf('postgres', port, 'postgres'),
    logIn,
    shutdownSignal: 'SIGQUIT' as const,
  }
  return startServer(spec, options)
}

function write(path: string, text: string): void {
  writeFileSync(path, text)
  if (SERVER_USER !== undefined) chownSync(path, SERVER_USER, SERVER_USER)
}
