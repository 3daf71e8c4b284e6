import { parseAddressOf } from '../../address/address.js'
import type { MysqlAddress, PostgresAddress } from '../../address/sql.js'
import { checkCertificates } from '../../address/tls-options.js'
import { importOutsideJest, createLoadError, untestedVersionNote } from '../../../util/client-library.js'
import { isError } from '../../../util/errors.js'
import { mariadbDriver, type MariadbModule } from './mariadb.js'
import { mysql2Driver, type Mysql2Module } from './mysql2.js'
import { PACKAGE_LOADERS } from './packages.js'
import { withRequiredChannelBinding } from './pg-channel-binding.js'
import { pgDriver, type PgModule } from './pg.js'
import type { SqlDriver } from '../connections/driver.js'
import { factoryOf, OldPostgresError, postgresDriver, type PostgresModule } from './postgres-js.js'
import { mariadbSettings, mysql2Settings, pgSettings, postgresSettings } from './address-settings.js'

/** Loads a client library. Resolves to undefined if it is not installed. */
export type LoadPackage = (name: keyof typeof PACKAGE_LOADERS) => Promise<unknown>

interface Library<Address> {
  readonly name: keyof typeof PACKAGE_LOADERS
  readonly open: (library: never, address: Address) => SqlDriver
}

/** The supported PostgreSQL client libraries, in order of preference. */
const POSTGRES_LIBRARIES: readonly Library<PostgresAddress>[] = [
  {
    name: 'pg',
    open: ({ Client }: PgModule, address) =>
      pgDriver(
        address.channelBinding === 'require' ? withRequiredChannelBinding(Client) : Client,
        pgSettings(address),
      ),
  },
  {
    name: 'postgres',
    open: (library: PostgresModule, address) =>
      postgresDriver(address, () =>
        Promise.resolve((overrides) =>
          factoryOf(library)(address.url, { ...postgresSettings(address), ...overrides }),
        ),
      ),
  },
]

/** The supported MySQL and MariaDB client libraries, in order of preference. */
const MYSQL_LIBRARIES: readonly Library<MysqlAddress>[] = [
  {
    name: 'mysql2',
    open: (library: Mysql2Module, address) =>
      mysql2Driver(() => Promise.resolve(library), mysql2Settings(address)),
  },
  {
    name: 'mariadb',
    open: (library: MariadbModule, address) =>
      mariadbDriver(library, address, () => mariadbSettings(address)),
  },
]

/**
 * Creates a driver for a `postgres://`, `postgresql://`, `mysql://` or `mariadb://` URL, using the first installed
 * library. Does not connect.
 * @throws TypeError if the address is invalid or no usable library is installed
 */
export function loadSqlDriver(url: string, load: LoadPackage = loadInstalled): Promise<SqlDriver> {
  const address = parseAddressOf(url, 'postgres', 'mysql')
  checkCertificates(address.tls)
  return address.store === 'postgres'
    ? loadDriver(POSTGRES_LIBRARIES, address, load)
    : loadDriver(MYSQL_LIBRARIES, address, load)
}

/** Blames the client library for a failed first login, if its version is too old or untested. */
export function toFirstLoginError(error: unknown, { name }: SqlDriver): unknown {
  if (isError(error) && error.cause instanceof OldPostgresError) return error.cause
  if (isError(error)) error.message += untestedVersionNote(name)
  return error
}

async function loadDriver<Address>(
  libraries: readonly Library<Address>[],
  address: Address,
  load: LoadPackage,
): Promise<SqlDriver> {
  for (const { name, open } of libraries) {
    const library = await load(name).catch((error: unknown) => {
      throw createLoadError(name, error)
    })
    if (library !== undefined) return open(library as never, address)
  }
  const packageNameList = libraries.map(({ name }) => `'${name}'`).join(' or ')
  throw new TypeError(
    `Holdfast needs the package ${packageNameList} for this address, but cannot find it. Install it. ` +
      'In a bundled app, build with the package installed, or pass your own pool: createHoldfast(pool)',
  )
}

async function loadInstalled(name: keyof typeof PACKAGE_LOADERS): Promise<unknown> {
  return PACKAGE_LOADERS[name]().catch((error: unknown) => importOutsideJest(name, error))
}
