import { caveatsOf, forwarded, MYSQL, POSTGRES, type AddressWarning } from './parameters.js'
import {
  credentialsOf,
  decode,
  formatHost,
  hostsOf,
  invalid,
  join,
  nonEmpty,
  valueOf,
  type Parameter,
  type Parts,
} from './syntax.js'
import { fold, readTls, refuseChannelBinding, type Tls } from './tls.js'

/** Each setting is undefined where the driver's default applies. */
interface Endpoint {
  /** A name, an IP address without brackets, or the path of a socket. */
  readonly host: string | undefined
  readonly port: number | undefined
  readonly database: string | undefined
}

interface Common extends Endpoint {
  readonly display: string
  readonly warnings: readonly AddressWarning[]
  /** Undefined: neither the address nor the environment mentions TLS. */
  readonly tls: Tls | undefined
}

/** The address of PostgreSQL. */
export interface PostgresAddress extends Common {
  readonly store: 'postgres'
  /** For the drivers, which choose the server and the database from it. It has no TLS parameters. */
  readonly url: string
  readonly channelBinding: 'disable' | 'prefer' | 'require' | undefined
  readonly sslNegotiation: string | undefined
  /** `uselibpqcompat=true` together with `sslmode`: pg reads that mode as libpq does. */
  readonly libpqCompatible: boolean
  /** Whether pg checks the certificate and the host name when it reads the address itself. */
  readonly verifiedByPg: boolean
}

/** The address of MySQL or MariaDB. */
export interface MysqlAddress extends Common {
  readonly store: 'mysql'
  readonly user: string | undefined
  readonly password: string | undefined
  /** The name of a set of CAs that mysql2 ships. */
  readonly tlsProfile: string | undefined
  /** For the driver. */
  readonly parameters: readonly Parameter[]
}

type Environment = Readonly<Record<string, string | undefined>>

/** The variables that stand in for TLS parameters. Each driver reads only some of them. */
const VARIABLES = {
  PGSSLMODE: 'sslmode',
  PGSSL: 'ssl',
  PGREQUIRESSL: 'requiressl',
  PGSSLNEGOTIATION: 'sslnegotiation',
  PGCHANNELBINDING: 'channel_binding',
  PGGSSENCMODE: 'gssencmode',
}
const DEFAULT_PORTS = { postgres: 5_432, mysql: 3_306 }
const LEVELS = ['disable', 'prefer', 'require'] as const

/** Reads the address of PostgreSQL, with the `PG…` variables as defaults. @throws TypeError */
export function postgresAddress(parts: Parts, env: Environment): PostgresAddress {
  const defaults = Object.entries(VARIABLES).flatMap(([variable, name]) => {
    const value = env[variable]?.trim().replace(/^(["'])(.*)\1$/, '$2') ?? ''
    return value === '' ? [] : { name, value, raw: '', label: `the variable ${variable}` }
  })
  const last = (key: string): Parameter | undefined =>
    [...defaults, ...parts.parameters].filter(({ name, value }) => fold(name) === key && value !== '').at(-1)
  const channelBinding = levelOf(last('channelbinding'))
  if (levelOf(last('gssencmode')) === 'require')
    throw invalid(
      'requires GSSAPI encryption (gssencmode), which the drivers lack: write sslmode=verify-full',
    )
  const { tls, others, warnings } = readTls(parts, { required: channelBinding === 'require', defaults })
  const parameters = others.filter(({ name }) => !['channelbinding', 'gssencmode'].includes(fold(name)))
  const written = endpointOf(parts)
  const endpoint = {
    host: valueOf(parameters, 'host') ?? written.host ?? nonEmpty(env['PGHOST']),
    port: portOf(valueOf(parameters, 'port')) ?? written.port ?? portOf(env['PGPORT']),
    database: written.database ?? nonEmpty(env['PGDATABASE']),
  }
  const negotiation = last('sslnegotiation')
  return {
    ...{ store: 'postgres', ...endpoint, display: displayOf('postgres', endpoint), tls, channelBinding },
    url: join({ ...parts, scheme: 'postgres', parameters: forwarded(parameters, POSTGRES) }),
    sslNegotiation: negotiation === undefined ? undefined : fold(negotiation.value),
    ...pgReadingOf(parts, env),
    warnings: [
      ...warnings.map((message) => ({ message })),
      ...caveatsOf(parameters, POSTGRES, endpoint),
      ...disagreements(parts, env),
    ],
  }
}

/** Follows pg's order of precedence, so that no parameter or variable that pg ignores can weaken its checks. */
function pgReadingOf(
  { parameters }: Parts,
  env: Environment,
): Pick<PostgresAddress, 'libpqCompatible' | 'verifiedByPg'> {
  const mode = valueOf(parameters, 'sslmode')
  if (mode !== undefined) {
    const libpqCompatible = valueOf(parameters, 'uselibpqcompat') === 'true'
    const weaker = libpqCompatible ? ['prefer', 'require', 'verify-ca'] : ['no-verify']
    return { libpqCompatible, verifiedByPg: mode !== 'disable' && !weaker.includes(mode) }
  }
  const hasFile = ['sslrootcert', 'sslcert', 'sslkey'].some((name) => valueOf(parameters, name) !== undefined)
  const ssl = valueOf(parameters, 'ssl')
  const isOn =
    ssl === undefined
      ? ['prefer', 'require', 'verify-ca', 'verify-full'].includes(env['PGSSLMODE'] ?? '')
      : ['true', '1'].includes(ssl)
  return { libpqCompatible: false, verifiedByPg: hasFile || isOn }
}

/** What pg and postgres.js read differently, apart from parameters. */
function disagreements(parts: Parts, env: Environment): AddressWarning[] {
  const { path, parameters } = parts
  const found: AddressWarning[] = []
  const risk = 'so other clients may use other locks'
  if (decodeURI(path) !== decode(path))
    found.push({ message: `pg does not decode every %XX in the database name, ${risk}: use PGDATABASE` })
  if (/search_path|role/i.test(env['PGOPTIONS'] ?? '') && valueOf(parameters, 'options') === undefined)
    found.push({ message: `PGOPTIONS is read only by pg, ${risk}: write ?options=…`, aboutSchema: true })
  const user = valueOf(parameters, 'user') ?? nonEmpty(credentialsOf(parts).user)
  if (user === undefined && (nonEmpty(env['PGUSERNAME']) ?? env['PGUSER']) !== env['PGUSER'])
    found.push({ message: `PGUSERNAME is read only by postgres.js, ${risk}: use PGUSER` })
  return found
}

function levelOf(parameter: Parameter | undefined): (typeof LEVELS)[number] | undefined {
  if (parameter === undefined) return undefined
  const level = LEVELS.find((one) => one === fold(parameter.value))
  if (level !== undefined) return level
  throw new TypeError(`The value of ${parameter.label} is invalid: expected ${LEVELS.join(', ')}`)
}

function portOf(text = ''): number | undefined {
  return /^\d+$/.test(text) ? Number(text) : undefined
}

/** Reads the address of MySQL or MariaDB. Parameters supply a missing user, password or database. @throws TypeError */
export function mysqlAddress(parts: Parts): MysqlAddress {
  const { tls, others, warnings } = readTls(parts)
  refuseChannelBinding(others)
  const { user, password } = credentialsOf(parts)
  const written = endpointOf(parts)
  const endpoint = { ...written, database: written.database ?? valueOf(others, 'database') }
  const selected = { ...endpoint, port: endpoint.port ?? DEFAULT_PORTS.mysql }
  return {
    ...{ store: 'mysql', ...endpoint, display: displayOf('mysql', endpoint), tls },
    user: nonEmpty(user) ?? valueOf(others, 'user'),
    password: nonEmpty(password) ?? valueOf(others, 'password'),
    tlsProfile: valueOf(parts.parameters, 'ssl') === 'Amazon RDS' ? 'Amazon RDS' : undefined,
    parameters: forwarded(others, MYSQL),
    warnings: [...warnings.map((message) => ({ message })), ...caveatsOf(others, MYSQL, selected)],
  }
}

function endpointOf(parts: Parts): Endpoint {
  const [server, ...more] = hostsOf(parts)
  if (more.length > 0) throw invalid('has several hosts, but locks are on one server: name the primary')
  return { host: nonEmpty(server?.host), port: server?.port, database: nonEmpty(decode(parts.path.slice(1))) }
}

function displayOf(store: keyof typeof DEFAULT_PORTS, endpoint: Endpoint): string {
  const { host = 'localhost', port = DEFAULT_PORTS[store], database = '' } = endpoint
  const server = host.startsWith('/') ? encodeURIComponent(host) : formatHost({ host, port })
  return `${store}://${server}/${encodeURIComponent(database)}`
}
