import { checkPlace, ignoredParameter, namesPlace, type Place } from './parameters.ts'
import {
  credentialsOf,
  percentDecode,
  formatHost,
  hostsOf,
  invalidAddress,
  invalidHost,
  MAX_PORT,
  missingHost,
  nonEmpty,
  parameterValue,
  type Host,
  type Parameter,
  type AddressParts,
} from './syntax.ts'
import { IOREDIS_PROFILES, normaliseName, readTls, rejectChannelBinding, type Tls } from './tls.ts'
import { serverNameOf } from './tls-options.ts'

/** The arguments of AUTH. */
export interface Credentials {
  readonly username?: string | undefined
  readonly password?: string | undefined
}

interface RedisAddressBase extends Credentials {
  readonly store: 'redis'
  readonly display: string
  readonly warnings: readonly string[]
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
  readonly connectTimeoutMs: number | undefined
  /** The name that `CLIENT LIST` shows. */
  readonly connectionName: string | undefined
}

/** A parsed Redis or Valkey address: a single server, a Unix socket, a cluster or a set of Sentinels. */
export type RedisAddress =
  | (RedisAddressBase & { readonly kind: 'server' })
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
const MAX_CONNECT_TIMEOUT_MS = 999_999_999

const COMMON_PARAMETERS = ['username', 'password', 'family', 'connectTimeout', 'connectionName']
const EXTRA_PARAMETERS: Readonly<Record<RedisAddressKind, readonly string[]>> = {
  server: ['host', 'port', 'path'],
  socket: ['db'],
  cluster: [],
  sentinel: ['sentinelUsername', 'sentinelPassword'],
}

/** The normalised names of other clients' timeout, retry and pool settings. None can select other locks. */
const HARMLESS_PARAMETER =
  /^(clientname|pool|poolfifo|maxidle|reconnectattempts)$|(?<!watchdog)timeout|retr(y|ies)|keepalive|healthcheck|poolsize|^connmax|(conns|connections)$/

/**
 * Parses the address of a Redis server, Unix socket, Sentinel set or cluster.
 * @throws TypeError if the address is invalid
 */
export function parseRedisAddress(parts: AddressParts): RedisAddress {
  const kind = kindOf(parts.scheme)
  const { tls, others, warnings } = readTls(parts, { required: /^(rediss|valkeys)/.test(parts.scheme) })
  rejectChannelBinding(others)
  const settings = {
    store: 'redis',
    ...resolveCredentials(kind, parts, others),
    // Redis cannot negotiate TLS, so the mode `prefer` is treated as requiring TLS.
    tls: tls?.mode === 'disable' || tls?.mode === 'allow' ? undefined : tls,
    tlsProfile: IOREDIS_PROFILES.find((name) => name === parameterValue(parts.parameters, 'tls')),
    family: parseIpFamily(others),
    connectTimeoutMs: parseNumber(others, 'connectTimeout', MAX_CONNECT_TIMEOUT_MS),
    connectionName: parameterValue(others, 'connectionName'),
    warnings,
  } as const
  const address = locate(kind, { ...parts, parameters: others }, settings)
  const { display, database, hosts } = address
  checkParameters(kind, others, { display, database, host: hosts[0]?.host, port: hosts[0]?.port })
  return address
}

type Settings = Omit<RedisAddressBase, 'hosts' | 'database' | 'display'>

/** Adds the servers and the database to the other settings of an address. */
function locate(kind: RedisAddressKind, parts: AddressParts, settings: Settings): RedisAddress {
  const { path, parameters } = parts
  if (kind === 'socket') {
    if (parts.hosts !== '' || path.length < 2)
      throw invalidAddress('of a Unix socket must have the form unix:///path/to/redis.sock?db=0')
    if (settings.tls !== undefined)
      throw invalidAddress('asks for TLS, which Redis does not offer on a Unix socket')
    return socketAddress(percentDecode(path), parameterValue(parameters, 'db') ?? '', settings)
  }
  const socketPath = kind === 'server' ? parameterValue(parameters, 'path') : undefined
  if (socketPath !== undefined) return socketAddress(socketPath, path.slice(1), settings)
  const database = kind === 'sentinel' ? 0 : parseDatabaseNumber(path.slice(1))
  const hosts = parseServers(kind, parts)
  const scheme = (settings.tls === undefined ? 'redis' : 'rediss') + (kind === 'server' ? '' : `+${kind}`)
  const fields = {
    ...settings,
    hosts,
    database,
    display: `${scheme}://${hosts.map(formatHost).join(',')}${path}`,
  }
  if (kind === 'sentinel') return { ...fields, kind, ...parseSentinelFields(path.slice(1), parameters) }
  if (kind === 'cluster') return { ...fields, kind }
  if (hosts.length > 1)
    throw invalidAddress('has several hosts, which need redis+sentinel:// or redis+cluster://')
  return {
    ...fields,
    kind,
    tls: settings.tls && withServerName(settings.tls, hosts[0]?.host ?? ''),
  }
}

function socketAddress(path: string, databaseText: string, settings: Settings): RedisAddress {
  const database = parseDatabaseNumber(databaseText)
  const display = `unix://${encodeURI(path)}${database > 0 ? `?db=${database}` : ''}`
  return { ...settings, kind: 'socket', hosts: [], path, database, display }
}

/**
 * Returns the TLS settings with the host name added for SNI. Redis clients send no SNI name by default, but
 * some proxies need it to route the connection.
 */
function withServerName(tls: Tls, host: string): Tls {
  const servername = serverNameOf(host)
  return servername === undefined ? tls : { ...tls, options: { servername, ...tls.options } }
}

function kindOf(scheme: string): RedisAddressKind {
  if (scheme.endsWith('+sentinel')) return 'sentinel'
  if (scheme.endsWith('+cluster')) return 'cluster'
  return /unix|socket/.test(scheme) ? 'socket' : 'server'
}

/** Any other parameter may be another tool's way to select a database or a prefix, so it is refused. */
function checkParameters(kind: RedisAddressKind, parameters: readonly Parameter[], place: Place): void {
  checkPlace(parameters, place)
  const knownNames = [...EXTRA_PARAMETERS[kind], ...COMMON_PARAMETERS]
  const unknown = parameters.find(
    (parameter) => !knownNames.includes(parameter.name) && !namesPlace(parameter) && !isHarmless(parameter),
  )
  if (unknown === undefined) return
  const remedy = `pass a client of your own to createHoldfast(), or use the option keyPrefix. Holdfast reads only ${knownNames.join(', ')} and the TLS parameters`
  throw ignoredParameter(unknown, place.display, remedy)
}

/** A `protocol` that is no version may ask for TLS. A value with `=` hides another parameter, as in `timeout=5;db=2`. */
function isHarmless({ name, value }: Parameter): boolean {
  const key = normaliseName(name)
  return key === 'protocol'
    ? /^(resp)?\d$/i.test(value)
    : HARMLESS_PARAMETER.test(key) && !value.includes('=')
}

/** Returns the credentials. As in ioredis, those before the `@` take precedence over query parameters. */
function resolveCredentials(
  kind: RedisAddressKind,
  parts: AddressParts,
  parameters: readonly Parameter[],
): Credentials {
  // A URL parser drops tabs and line breaks, so other programs log in to a single server without them.
  const login = kind === 'server' ? parts.login?.replace(/[\t\r\n]/g, '') : parts.login
  const { user, password } = credentialsOf({ ...parts, login })
  return {
    username: nonEmpty(user) ?? parameterValue(parameters, 'username'),
    password: nonEmpty(password) ?? parameterValue(parameters, 'password'),
  }
}

function parseNumber(parameters: readonly Parameter[], name: string, max: number): number | undefined {
  const text = parameterValue(parameters, name)
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number(text) <= max) return Number(text)
  throw new TypeError(`The value of the parameter ${name} is invalid: expected a whole number up to ${max}`)
}

function parseIpFamily(parameters: readonly Parameter[]): number | undefined {
  const family = parameterValue(parameters, 'family')?.replace(/^IPv/i, '')
  if (family === undefined) return undefined
  if (!/^[046]$/.test(family))
    throw new TypeError('The value of the parameter family is invalid: expected 0, 4 or 6')
  return Number(family)
}

/** As in ioredis, parameters supply a single server's host and port if the address has none. */
function parseServers(kind: RedisAddressKind, parts: AddressParts): Host[] {
  const parameters = kind === 'server' ? parts.parameters : []
  const defaultPort =
    parseNumber(parameters, 'port', MAX_PORT) ?? (kind === 'sentinel' ? SENTINEL_PORT : DEFAULT_PORT)
  return hostsOf(parts).map(({ host, port = defaultPort }, i) => {
    // In `redis://:1234`, the digits are more likely a password than a port.
    if (host === '' && parts.hosts !== '') throw invalidHost(i)
    const name = nonEmpty(host) ?? parameterValue(parameters, 'host')
    if (name === undefined) throw missingHost(kind === 'server' ? 'path' : undefined)
    return { host: name, port }
  })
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
