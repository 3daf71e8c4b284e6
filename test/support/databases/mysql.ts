import { readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createConnection } from 'mysql2/promise'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.ts'
import { type InitCommand, copyInitialData } from './initial-data.ts'
import { type DatabaseOptions, type DatabaseServer, startServer } from './server.ts'

const DATABASE = 'test'
const SETUP = [
  `CREATE USER ${USER}@'%' IDENTIFIED BY '${PASSWORD}';`,
  `GRANT ALL ON *.* TO ${USER}@'%' WITH GRANT OPTION;`,
  `CREATE DATABASE ${DATABASE};`,
]
const FAST = {
  innodb_flush_log_at_trx_commit: 0,
  innodb_flush_method: 'nosync',
  innodb_doublewrite: 0,
  sync_binlog: 0,
}
// Initialization need not be durable: its result is discarded if the machine crashes.
const INIT_ARGS = [
  '--innodb-flush-method=nosync',
  '--innodb-flush-log-at-trx-commit=0',
  '--innodb-doublewrite=0',
]

/** The differences between MySQL and MariaDB. */
interface Flavor {
  readonly name: 'mysql' | 'mariadb'
  /** Settings for which some distributions override the vendor's defaults. */
  readonly defaults: Readonly<Record<string, string | number>>
  /** `common` holds the arguments that every invocation of the server needs. */
  readonly initCommand: (program: string, common: readonly string[]) => InitCommand
}

const MYSQL: Flavor = {
  name: 'mysql',
  defaults: {
    character_set_server: 'utf8mb4',
    collation_server: 'utf8mb4_0900_ai_ci',
    secure_file_priv: 'NULL',
    mysqlx: 'OFF',
  },
  initCommand: (program, common) => ({
    program,
    args: (dir) => [
      ...common,
      ...INIT_ARGS,
      '--initialize-insecure',
      `--init-file=${join(dir, 'setup.sql')}`,
      ...foldersIn(dir),
    ],
    files: { 'setup.sql': `${SETUP.join('\n')}\n` },
  }),
}

const MARIADB: Flavor = {
  name: 'mariadb',
  defaults: { innodb_log_file_size: '16M' },
  initCommand: (program, common) => ({
    program,
    args: (dir) => [...common, ...INIT_ARGS, '--bootstrap', ...foldersIn(dir)],
    files: { input: mariadbTables(baseOf(program)) },
  }),
}

/** Starts MySQL and resolves once it accepts logins. */
export function startMysql(options: DatabaseOptions = {}): Promise<DatabaseServer> {
  return start(MYSQL, 'mysqld', options)
}

/** Starts MariaDB and resolves once it accepts logins. */
export function startMariadb(options: DatabaseOptions = {}): Promise<DatabaseServer> {
  return start(MARIADB, 'mariadbd', options)
}

function start(flavor: Flavor, programName: string, options: DatabaseOptions): Promise<DatabaseServer> {
  const program = join(binDirectoryOf(flavor.name, options.version), programName)
  // `--no-defaults` must be the first argument.
  const common = ['--no-defaults', `--basedir=${baseOf(program)}`, ...argsOf(flavor.defaults)]
  const spec = {
    name: flavor.name,
    prepare: async (dir: string) => {
      await copyInitialData(dir, flavor.initCommand(program, common))
      // It holds MySQL's `server_uuid`, and servers with the same one cannot replicate.
      rmSync(join(dir, 'data', 'auto.cnf'), { force: true })
    },
    program,
    args: (dir: string, port: number) => [
      ...common,
      ...foldersIn(dir),
      `--socket=${join(dir, 'socket')}`,
      `--pid-file=${join(dir, 'pid')}`,
      `--port=${port}`,
      '--bind-address=127.0.0.1',
      // Read at each start, so that a test can change the configuration before a restart.
      ...argsOf({ ...(options.fast === true ? FAST : {}), ...options.settings }),
    ],
    url: (port: number) => urlOf(flavor.name, port, DATABASE),
    logIn,
    shutdownSignal: 'SIGTERM' as const,
  }
  return startServer(spec, options)
}

/** A starting server deletes all temporary tables in its `tmpdir`, so servers must not share one. */
function foldersIn(dir: string): string[] {
  return [`--datadir=${join(dir, 'data')}`, `--tmpdir=${dir}`]
}

function argsOf(settings: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
}

/** Returns the installation directory of an executable. */
function baseOf(program: string): string {
  return dirname(dirname(realpathSync(program)))
}

/** Returns the bootstrap SQL that `mariadb-install-db` would feed to the server. */
function mariadbTables(base: string): string {
  const share = ['mariadb', 'mysql', '.'].map((name) => join(base, 'share', name))
  const folder = share.find((path) => filesOf(path).includes('fill_help_tables.sql'))
  if (folder === undefined) throw new Error(`no fill_help_tables.sql below ${join(base, 'share')}`)
  const patterns = [
    /_system_tables\.sql$/,
    /_performance_tables\.sql$/,
    /_system_tables_data\.sql$/,
    /^maria_add_gis_sp_bootstrap\.sql$/,
    /_sys_schema\.sql$/,
  ]
  const texts = patterns.map((pattern) => {
    const name = filesOf(folder).find((file) => pattern.test(file))
    if (name === undefined) throw new Error(`no ${pattern.source} in ${folder}`)
    return readFileSync(join(folder, name), 'utf8')
  })
  const before = ['CREATE DATABASE mysql;', 'USE mysql;', 'SET @auth_root_socket=NULL;']
  return [...before, ...texts, 'FLUSH PRIVILEGES;', ...SETUP, ''].join('\n')
}

function filesOf(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}

/**
 * Logs in once. After each start, MySQL requires full authentication at a user's first login, for which some
 * clients need an extra option. Later logins use the server's credential cache.
 */
async function logIn(url: string): Promise<void> {
  const connection = await createConnection({
    uri: url.replace(/^mariadb/, 'mysql'),
    allowPublicKeyRetrieval: true,
  })
  await connection.query('SELECT 1')
  await connection.end()
}
