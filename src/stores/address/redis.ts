import { caveatWarnings, driverParameters, REDIS_PARAMETERS, type AddressWarning } from './parameters.js'
import {
  credentialsOf,
  percentDecode,
  formatHost,
  hostsOf,
  invalidAddress,
  invalidHost,
  joinAddress,
  nonEmpty,
  parameterValue,
  type Host,
  type Parameter,
  type AddressParts,
} from './syntax.js'
import { IOREDIS_PROFILES, readTls, rejectChannelBinding, type Tls } from './tls.js'
import { serverNameOf } from './tls-options.js'

/** The arguments of AUTH. */
export interface Credentials {
  readonly username?: string | undefined
  readonly password?: string | undefined
}

interface RedisAddressBase extends Credentials {
  readonly store: 'redis'
  readonly display: string
  readonly warnings: readonly AddressWarning[]
  /** The servers, Sentinels or cluster seed nodes. Empty for a Unix socket. */
  readonly hosts: readonly Host[]
  readonly database: number
  /** The TLS settings, or undefined for an unencrypted connection. */
  readonly tls: Tls | undefined
  /**
   * The name of a TLS profile: a set of certificate authorities that is bundled with ioredis. Other clients
   * use the certificate authorities of Node.js.
   */
  readonly tlsProfile: string | undefined
  /** The IP version for DNS lookups; 0 for both. */
  readonly family: number | undefined
}

/** A parsed Redis or Valkey address: a single server, a Unix socket, a cluster or a set of Sentinels. */
export type RedisAddress =
  | (RedisAddressBase & {
      readonly kind: 'server'
      /**
       * The URL to pass to clients that parse it themselves. TLS parameters are removed from it. If the URL
       * has no host, the credentials are removed too.
       */
      readonly url: string
      /**
       * Whether a `host`, `port` or `path` parameter may make ioredis connect to a server other than `hosts`.
       */
      readonly redirected: boolean
      /** The parameter `connectTimeout`. ioredis would read it from `url` as a string, and crash the process. */
      readonly connectTimeoutMs: number | undefined
    })
  | (RedisAddressBase & { readonly kind: 'socket'; readonly path: string })
  | (RedisAddressBase & { readonly kind: 'cluster' })
  | (RedisAddressBase & {
      readonly kind: 'sentinel'
      /** The name under which the Sentinels monitor the primary. */
      readonly name: string
      /** The credentials for logging in to the Sentinels. */
      readonly sentinel: Credentials
    })

type RedisAddressKind = RedisAddress['kind']

const DEFAULT_PORT = 6_379
const SENTINEL_PORT = 26_379

/**
 * The parameters that each kind of address accepts in addition to `REDIS_PARAMETERS`. Only the address of a
 * single server may have unknown parameters, which are passed to the client.
 */
const EXTRA_PARAMETERS: Readonly<Record<Exclude<RedisAddressKind, 'server'>, readonly string[]>> = {
  socket: ['db'],
  cluster: [],
  sentinel: ['sentinelUsername', 'sentinelPassword'],
}

/**
 * The query parameters that are rejected, each with advice on what to write instead. Only ioredis reads these
 * parameters, so the same address would select different locks with different clients.
 */
const REJECTED_PARAMETERS: Readonly<Record<string, string>> = {
  db: 'write the database after the slash (…/2)',
  keyPrefix: "use Holdfast's option keyPrefix",
}

/**
 * Parses the address of a Redis server, Unix socket, Sentinel set or cluster.
 * @throws TypeError if the address is invalid
 */
export function parseRedisAddress(parts: AddressParts): RedisAddress {
  const kind = kindOf(parts.scheme)
  const { tls, others, warnings } = readTls(parts, { required: /^(rediss|valkeys)/.test(parts.scheme) })
  rejectChannelBinding(others)
  checkParameterNames(kind, others)
  const commonFields = {
    store: 'redis',
    ...resolveCredentials(parts, others),
    // Redis cannot negotiate TLS, so the mode `prefer` is treated as requiring TLS.
    tls: tls?.mode === 'disable' || tls?.mode === 'allow' ? undefined : tls,
    tlsProfile: IOREDIS_PROFILES.find((name) => name === parameterValue(parts.parameters, 'tls')),
    family: parseIpFamily(others),
    warnings: warnings.map((message) => ({ message })),
  } as const
  if (kind === 'socket')
    return { ...commonFields, ...parseSocketFields(parts, others, commonFields.tls), kind }
  const hosts = parseServers(parts, kind === 'sentinel' ? SENTINEL_PORT : DEFAULT_PORT)
  const scheme = commonFields.tls === undefined ? 'redis' : 'rediss'
  const origin = `${kind === 'server' ? scheme : `${scheme}+${kind}`}://${hosts.map(formatHost).join(',')}`
  const networkFields = { ...commonFields, hosts, display: origin + parts.path }
  if (kind === 'sentinel')
    return { ...networkFields, kind, ...parseSentinelFields(parts.path.slice(1), others) }
  const database = parseDatabaseNumber(parts.path.slice(1))
  if (kind === 'cluster') return { ...networkFields, kind, database }
  if (hosts.length > 1)
    throw invalidAddress('has several hosts, which need redis+sentinel:// or redis+cluster://')
  const caveats = caveatWarnings(others, REDIS_PARAMETERS, { ...hosts[0], database })
  const connectTimeout = parameterValue(others, 'connectTimeout')
  const connectTimeoutMs = /^\d{1,9}$/.test(connectTimeout ?? '') ? Number(connectTimeout) : undefined
  if (connectTimeout !== undefined && connectTimeoutMs === undefined)
    caveats.push({ message: 'The parameter connectTimeout is ignored: write a number of milliseconds' })
  const parameters = driverParameters(others, REDIS_PARAMETERS).filter(
    ({ name }) => name !== 'connectTimeout',
  )
  const url = buildClientUrl({ ...parts, scheme, parameters }, commonFields)
  const tlsWithServerName = commonFields.tls && withServerName(commonFields.tls, parts)
  const redirected = others.some(({ name }) => ['host', 'port', 'path'].includes(name))
  return {
    ...networkFields,
    kind,
    database,
    url,
    redirected,
    connectTimeoutMs,
    tls: tlsWithServerName,
    warnings: [...commonFields.warnings, ...caveats],
  }
}

/**
 * Returns the TLS settings with the host name added for SNI. Redis clients send no SNI name by default, but
 * some proxies need it to route the connection.
 */
function withServerName(tls: Tls, parts: AddressParts): Tls {
  const servername = serverNameOf(hostsOf(parts)[0]?.host ?? '')
  return servername === undefined ? tls : { ...tls, options: { servername, ...tls.options } }
}

function kindOf(scheme: string): RedisAddressKind {
  if (scheme.endsWith('+sentinel')) return 'sentinel'
  if (scheme.endsWith('+cluster')) return 'cluster'
  return /unix|socket/.test(scheme) ? 'socket' : 'server'
}

function checkParameterNames(kind: RedisAddressKind, parameters: readonly Parameter[]): void {
  if (kind === 'server') {
    for (const [name, remedy] of Object.entries(REJECTED_PARAMETERS))
      if (parameters.some((parameter) => parameter.name === name))
        throw invalidAddress(`has the parameter ${name}, which not every client reads: ${remedy}`)
    return
  }
  const knownNames = [...EXTRA_PARAMETERS[kind], ...REDIS_PARAMETERS.consumed]
  const unknownParameter = parameters.find(({ name }) => !knownNames.includes(name))
  if (unknownParameter !== undefined)
    throw invalidAddress(
      `has ${unknownParameter.label}, which is unknown: expected ${knownNames.join(', ')} or a TLS parameter`,
    )
}

/** Returns the credentials. As in ioredis, those before the `@` take precedence over query parameters. */
function resolveCredentials(parts: AddressParts, parameters: readonly Parameter[]): Credentials {
  const { user, password } = credentialsOf(parts)
  return {
    username: nonEmpty(user) ?? parameterValue(parameters, 'username'),
    password: nonEmpty(password) ?? parameterValue(parameters, 'password'),
  }
}

/**
 * Builds the URL to pass to the client library. Credentials that are written entirely before the `@` are
 * copied as they are. Re-encoding them would turn a stray line break into `%0A`, which the client library
 * would no longer strip from the password.
 */
function buildClientUrl(parts: AddressParts, { username = '', password }: Credentials): string {
  // Leave the credentials out if the URL has no host. Including them would require adding a host, and ioredis
  // would then ignore the `host` query parameter.
  if (parts.hosts === '') return joinAddress({ ...parts, login: undefined })
  const urlCredentials = credentialsOf(parts)
  const urlHasAllCredentials =
    nonEmpty(urlCredentials.password) === password && (urlCredentials.user ?? '') === username
  const login = urlHasAllCredentials
    ? parts.login
    : [username, password ?? ''].map(encodeURIComponent).join(':')
  return joinAddress({ ...parts, login })
}

function parseIpFamily(parameters: readonly Parameter[]): number | undefined {
  const family = parameterValue(parameters, 'family')?.replace(/^IPv/i, '')
  if (family === undefined) return undefined
  if (!/^[046]$/.test(family))
    throw new TypeError('The value of the parameter family is invalid: expected 0, 4 or 6')
  return Number(family)
}

function parseServers(parts: AddressParts, defaultPort: number): Host[] {
  return hostsOf(parts).map(({ host, port }, i) => {
    // Reject a port without a host. In `redis://:1234`, the digits are more likely a password than a port.
    if (host === '' && port !== undefined) throw invalidHost(i)
    return { host: nonEmpty(host) ?? 'localhost', port: port ?? defaultPort }
  })
}

function parseSocketFields(
  { hosts, path }: AddressParts,
  parameters: readonly Parameter[],
  tls: Tls | undefined,
): Pick<RedisAddressBase, 'hosts' | 'database' | 'display'> & { readonly path: string } {
  if (hosts !== '' || path.length < 2)
    throw invalidAddress('of a Unix socket must have the form unix:///path/to/redis.sock?db=0')
  if (tls !== undefined) throw invalidAddress('asks for TLS, which Redis does not offer on a Unix socket')
  const database = parseDatabaseNumber(parameterValue(parameters, 'db') ?? '')
  return {
    hosts: [],
    path: percentDecode(path),
    database,
    display: `unix://${path}${database > 0 ? `?db=${database}` : ''}`,
  }
}

function parseSentinelFields(
  path: string,
  parameters: readonly Parameter[],
): { readonly name: string; readonly database: number; readonly sentinel: Credentials } {
  const lastSlashIndex = path.lastIndexOf('/')
  const [name, database] =
    lastSlashIndex < 0 ? [path, ''] : [path.slice(0, lastSlashIndex), path.slice(lastSlashIndex + 1)]
  if (name === '') throw invalidAddress('must name the primary after the Sentinels (…/mymaster)')
  const sentinel = {
    username: parameterValue(parameters, 'sentinelUsername'),
    password: parameterValue(parameters, 'sentinelPassword'),
  }
  return { name: percentDecode(name), database: parseDatabaseNumber(database), sentinel }
}

function parseDatabaseNumber(text: string): number {
  if (/^\d{0,9}$/.test(text)) return Number(text)
  throw invalidAddress(
    'must give the database as a number (…/2). A socket is written as unix:///path/to/redis.sock',
  )
}
