import { readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createConnection } from 'mysql2/promise'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.js'
import { type InitCommand, copyInitialData } from './initial-data.js'
import { type DatabaseOptions, type DatabaseServer, startServer } from './server.js'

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
// Nobody has a use for the data if the machine fails while they are made.
const INIT_ARGS = [
  '--innodb-flush-method=nosync',
  '--innodb-flush-log-at-trx-commit=0',
  '--innodb-doublewrite=0',
]

/** What differs between the two. */
interface Flavor {
  readonly name: 'mysql' | 'mariadb'
  /** Settings that have other defaults in some packages than in those of the makers. */
  readonly defaults: Readonly<Record<string, string | number>>
  /** `common` are the arguments that every start has. */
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

/** Starts a MySQL and resolves when it takes logins. */
export function startMysql(options: DatabaseOptions = {}): Promise<DatabaseServer> {
  return start(MYSQL, 'mysqld', options)
}

/** Starts a MariaDB and resolves when it takes logins. */
export function startMariadb(options: DatabaseOptions = {}): Promise<DatabaseServer> {
  return start(MARIADB, 'mariadbd', options)
}

function start(brand: Flavor, programName: string, options: DatabaseOptions): Promise<DatabaseServer> {
  const program = join(binDirectoryOf(brand.name, options.version), programName)
  // The first has to be the first.
  const common = ['--no-defaults', `--basedir=${baseOf(program)}`, ...argsOf(brand.defaults)]
  const given = argsOf({ ...(options.fast === true ? FAST : {}), ...options.settings })
  const recipe = {
    name: brand.name,
    prepare: async (dir: string) => {
      await copyInitialData(dir, brand.initCommand(program, common))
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
      ...given,
    ],
    url: (port: number) => urlOf(brand.name, port, DATABASE),
    logIn,
    shutdownSignal: 'SIGTERM' as const,
  }
  return startServer(recipe, options)
}

/** A starting server deletes all temporary tables in its `tmpdir`, so servers must not share one. */
function foldersIn(dir: string): string[] {
  return [`--datadir=${join(dir, 'data')}`, `--tmpdir=${dir}`]
}

function argsOf(settings: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
}

/** The folder below which all files of a program are. */
function baseOf(program: string): string {
  return dirname(dirname(realpathSync(program)))
}

/** What `mariadb-install-db` has the server read. */
function mariadbTables(base: string): string {
  const share = ['mariadb', 'mysql', '.'].map((name) => join(base, 'share', name))
  const folder = share.find((path) => filesOf(path).includes('fill_help_tables.sql'))
  if (folder === undefined) throw new Error(`no fill_help_tables.sql below ${join(base, 'share')}`)
  const wanted = [
    /_system_tables\.sql$/,
    /_performance_tables\.sql$/,
    /_system_tables_data\.sql$/,
    /^maria_add_gis_sp_bootstrap\.sql$/,
    /_sys_schema\.sql$/,
  ]
  const texts = wanted.map((pattern) => {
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
 * One login, as a user has it. MySQL wants the password itself at a user's first one after each start, for which some
 * clients need another setting; later ones do with a proof.
 */
async function logIn(url: string): Promise<void> {
  const connection = await createConnection({
    uri: url.replace(/^mariadb/, 'mysql'),
    allowPublicKeyRetrieval: true,
  })
  await connection.query('SELECT 1')
  await connection.end()
}
