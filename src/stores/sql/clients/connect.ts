import { parseAddressOf } from '../../address/address.js'
import type { MysqlAddress, PostgresAddress } from '../../address/sql.js'
import { checkCertificates } from '../../address/tls-options.js'
import { importOutsideJest, loadFailure } from '../../../util/client-library.js'
import { systemClock } from '../../../util/clock.js'
import { Connections } from '../connections/connections.js'
import { mariadbDriver, type MariadbModule } from './mariadb.js'
import { mysql2Driver, type Mysql2Module } from './mysql2.js'
import { PACKAGES } from './packages.js'
import { requiringChannelBinding } from './pg-channel-binding.js'
import { pgDriver, type PgModule } from './pg.js'
import type { SqlDriver } from '../connections/driver.js'
import { postgresDriver, type PostgresModule } from './postgres-js.js'
import { mariadbSettings, mysql2Settings, pgSettings, postgresSettings } from './address-settings.js'

/** Finds a package; undefined: it is not installed. */
export type LoadPackage = (name: keyof typeof PACKAGES) => Promise<unknown>

interface Library<Address> {
  readonly name: keyof typeof PACKAGES
  readonly open: (library: never, address: Address) => SqlDriver
}

/** In the order of preference. */
const POSTGRES: readonly Library<PostgresAddress>[] = [
  {
    name: 'pg',
    open: ({ Client }: PgModule, address) =>
      pgDriver(
        address.channelBinding === 'require' ? requiringChannelBinding(Client) : Client,
        pgSettings(address),
      ),
  },
  {
    name: 'postgres',
    open: (library: PostgresModule, address) =>
      postgresDriver(address, () =>
        Promise.resolve((overrides) =>
          library.default(address.url, { ...postgresSettings(address), ...overrides }),
        ),
      ),
  },
]

/** In the order of preference. */
const MYSQL: readonly Library<MysqlAddress>[] = [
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
 * A driver for `postgres://`, `postgresql://`, `mysql://` or `mariadb://`, with the first library that is installed. Resolves when the
 * server has answered; tries again, if need be, until `limitMs` are over, unless the server refuses who comes.
 * @throws TypeError for an address that is none, and if no library is installed; EngineError if there is no answer
 */
export async function openSql(
  url: string,
  timeoutMs: number,
  load: LoadPackage = loadInstalled,
): Promise<SqlDriver> {
  const address = parseAddressOf(url, 'postgres', 'mysql')
  checkCertificates(address.tls)
  const driver = await (address.store === 'postgres'
    ? driverFor(POSTGRES, address, load)
    : driverFor(MYSQL, address, load))
  const connections = new Connections(driver, { maxConnections: 1, timeoutMs, clock: systemClock })
  // Between two attempts nothing else may keep the process alive.
  const keepAlive = systemClock.setTimer(() => undefined, 2 * timeoutMs, true)
  try {
    await connections.run({ text: 'SELECT 1', values: [] })
    return driver
  } finally {
    await connections.close()
    keepAlive.cancel()
  }
}

async function driverFor<Address>(
  libraries: readonly Library<Address>[],
  address: Address,
  load: LoadPackage,
): Promise<SqlDriver> {
  for (const { name, open } of libraries) {
    const library = await load(name).catch((error: unknown) => {
      throw loadFailure(name, error)
    })
    if (library !== undefined) return open(library as never, address)
  }
  const names = libraries.map(({ name }) => `'${name}'`).join(' or ')
  throw new TypeError(
    `Holdfast.connect() needs the package ${names} for this address, and does not find it: install it. ` +
      'If this is a bundle, build it where the package is installed, or make the pool yourself: new Holdfast(pool)',
  )
}

async function loadInstalled(name: keyof typeof PACKAGES): Promise<unknown> {
  return PACKAGES[name]().catch((error: unknown) => importOutsideJest(name, error))
}
