import { caveatsOf, forwarded, REDIS, type AddressWarning } from './parameters.js'
import {
  credentialsOf,
  decode,
  formatHost,
  hostsOf,
  invalid,
  invalidHost,
  join,
  nonEmpty,
  valueOf,
  type Host,
  type Parameter,
  type Parts,
} from './syntax.js'
import { IOREDIS_PROFILES, readTls, refuseChannelBinding, type Tls } from './tls.js'
import { serverNameOf } from './tls-options.js'

/** The arguments of AUTH. */
export interface Credentials {
  readonly username?: string | undefined
  readonly password?: string | undefined
}

interface Common extends Credentials {
  readonly store: 'redis'
  readonly display: string
  readonly warnings: readonly AddressWarning[]
  /** Empty for a socket. */
  readonly hosts: readonly Host[]
  readonly database: number
  /** Undefined: plain text. */
  readonly tls: Tls | undefined
  /** The name of a set of CAs that ioredis ships. Other clients use Node's CAs. */
  readonly tlsProfile: string | undefined
  /** The IP version for DNS lookups; 0 for both. */
  readonly family: number | undefined
}

/** The address of Redis or Valkey. */
export type RedisAddress =
  | (Common & {
      readonly kind: 'server'
      /** For clients that parse it themselves. It has no TLS parameters, and no login if it has no host. */
      readonly url: string
      /** A parameter may send ioredis to another server than `hosts`. */
      readonly redirected: boolean
    })
  | (Common & { readonly kind: 'socket'; readonly path: string })
  | (Common & { readonly kind: 'cluster' })
  | (Common & {
      readonly kind: 'sentinel'
      /** The name of the primary. */
      readonly name: string
      /** For the Sentinels themselves. */
      readonly sentinel: Credentials
    })

type Kind = RedisAddress['kind']

const DEFAULT_PORT = 6_379
const SENTINEL_PORT = 26_379

/** The parameters of each kind, besides those of `REDIS`. Only a single server passes unknown ones to its client. */
const EXTRA: Readonly<Record<Exclude<Kind, 'server'>, readonly string[]>> = {
  socket: ['db'],
  cluster: [],
  sentinel: ['sentinelUsername', 'sentinelPassword'],
}

/** Only ioredis reads these, so one address would lead to different locks. */
const REFUSED: Readonly<Record<string, string>> = {
  db: 'write the database after the slash (…/2)',
  keyPrefix: "use Holdfast's option keyPrefix",
}

/** Reads the address of a server, a Unix socket, Sentinels or a cluster. @throws TypeError */
export function redisAddress(parts: Parts): RedisAddress {
  const kind = kindOf(parts.scheme)
  const { tls, others, warnings } = readTls(parts, { required: /^(rediss|valkeys)/.test(parts.scheme) })
  refuseChannelBinding(others)
  checkNames(kind, others)
  const common = {
    store: 'redis',
    ...loginOf(parts, others),
    // Redis cannot negotiate TLS, so `prefer` requires it.
    tls: tls?.mode === 'disable' || tls?.mode === 'allow' ? undefined : tls,
    tlsProfile: IOREDIS_PROFILES.find((name) => name === valueOf(parts.parameters, 'tls')),
    family: familyOf(others),
    warnings: warnings.map((message) => ({ message })),
  } as const
  if (kind === 'socket') return { ...common, ...socketOf(parts, others, common.tls), kind }
  const hosts = serversOf(parts, kind === 'sentinel' ? SENTINEL_PORT : DEFAULT_PORT)
  const scheme = common.tls === undefined ? 'redis' : 'rediss'
  const located = `${kind === 'server' ? scheme : `${scheme}+${kind}`}://${hosts.map(formatHost).join(',')}`
  const shared = { ...common, hosts, display: located + parts.path }
  if (kind === 'sentinel') return { ...shared, kind, ...sentinelsOf(parts.path.slice(1), others) }
  const database = databaseOf(parts.path.slice(1))
  if (kind === 'cluster') return { ...shared, kind, database }
  if (hosts.length > 1) throw invalid('has several hosts, which need redis+sentinel:// or redis+cluster://')
  const caveats = caveatsOf(others, REDIS, { ...hosts[0], database })
  const url = urlOf({ ...parts, scheme, parameters: forwarded(others, REDIS) }, common)
  const named = common.tls && withServerName(common.tls, parts)
  const redirected = others.some(({ name }) => ['host', 'port', 'path'].includes(name))
  return {
    ...shared,
    kind,
    database,
    url,
    redirected,
    tls: named,
    warnings: [...common.warnings, ...caveats],
  }
}

/** The clients send no SNI unless it is configured, and some proxies route by it. */
function withServerName(tls: Tls, parts: Parts): Tls {
  const servername = serverNameOf(hostsOf(parts)[0]?.host ?? '')
  return servername === undefined ? tls : { ...tls, options: { servername, ...tls.options } }
}

function kindOf(scheme: string): Kind {
  if (scheme.endsWith('+sentinel')) return 'sentinel'
  if (scheme.endsWith('+cluster')) return 'cluster'
  return /unix|socket/.test(scheme) ? 'socket' : 'server'
}

function checkNames(kind: Kind, parameters: readonly Parameter[]): void {
  if (kind === 'server') {
    for (const [name, instead] of Object.entries(REFUSED))
      if (parameters.some((parameter) => parameter.name === name))
        throw invalid(`has the parameter ${name}, which not every client reads: ${instead}`)
    return
  }
  const known = [...EXTRA[kind], ...REDIS.consumed]
  const unknown = parameters.find(({ name }) => !known.includes(name))
  if (unknown !== undefined)
    throw invalid(`has ${unknown.label}, which is unknown: expected ${known.join(', ')} or a TLS parameter`)
}

/** The login before the `@` wins over the parameters, as in ioredis. */
function loginOf(parts: Parts, parameters: readonly Parameter[]): Credentials {
  const { user, password } = credentialsOf(parts)
  return {
    username: nonEmpty(user) ?? valueOf(parameters, 'username'),
    password: nonEmpty(password) ?? valueOf(parameters, 'password'),
  }
}

/** Keeps a login with a password as it was written, because the clients remove line breaks from it. */
function urlOf(parts: Parts, { username = '', password }: Credentials): string {
  // A URL with a login needs a host, which would override the parameter `host` in ioredis.
  if (parts.hosts === '') return join({ ...parts, login: undefined })
  const written = credentialsOf(parts)
  const isComplete = nonEmpty(written.password) === password && (written.user ?? '') === username
  const login = isComplete ? parts.login : [username, password ?? ''].map(encodeURIComponent).join(':')
  return join({ ...parts, login })
}

function familyOf(parameters: readonly Parameter[]): number | undefined {
  const family = valueOf(parameters, 'family')?.replace(/^IPv/i, '')
  if (family === undefined) return undefined
  if (!/^[046]$/.test(family))
    throw new TypeError('The value of the parameter family is invalid: expected 0, 4 or 6')
  return Number(family)
}

function serversOf(parts: Parts, defaultPort: number): Host[] {
  return hostsOf(parts).map(({ host, port }, i) => {
    // In `redis://:1234` the digits are more likely a password than a port.
    if (host === '' && port !== undefined) throw invalidHost(i)
    return { host: nonEmpty(host) ?? 'localhost', port: port ?? defaultPort }
  })
}

function socketOf(
  { hosts, path }: Parts,
  parameters: readonly Parameter[],
  tls: Tls | undefined,
): Pick<Common, 'hosts' | 'database' | 'display'> & { readonly path: string } {
  if (hosts !== '' || path.length < 2)
    throw invalid('of a socket must be like unix:///path/to/redis.sock?db=0')
  if (tls !== undefined) throw invalid('asks for TLS, which Redis does not offer on a Unix socket')
  const database = databaseOf(valueOf(parameters, 'db') ?? '')
  return {
    hosts: [],
    path: decode(path),
    database,
    display: `unix://${path}${database > 0 ? `?db=${database}` : ''}`,
  }
}

function sentinelsOf(
  path: string,
  parameters: readonly Parameter[],
): { readonly name: string; readonly database: number; readonly sentinel: Credentials } {
  const slash = path.lastIndexOf('/')
  const [name, database] = slash < 0 ? [path, ''] : [path.slice(0, slash), path.slice(slash + 1)]
  if (name === '') throw invalid('must name the primary after the Sentinels (…/mymaster)')
  const sentinel = {
    username: valueOf(parameters, 'sentinelUsername'),
    password: valueOf(parameters, 'sentinelPassword'),
  }
  return { name: decode(name), database: databaseOf(database), sentinel }
}

function databaseOf(text: string): number {
  if (/^\d{0,9}$/.test(text)) return Number(text)
  throw invalid('must give the database as a number (…/2). A socket is written as unix:///path/to/redis.sock')
}
