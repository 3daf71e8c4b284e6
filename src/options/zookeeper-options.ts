import { describeValue } from '../util/errors.js'
import { checkInteger, rejectUnknownKeys } from './option-checks.js'

/** PEM data, as text or bytes. */
export type Pem = string | Uint8Array

/** TLS options, named as in `node:tls`. */
export interface TlsOptions {
  /** The trusted CA certificates. @defaultValue Node's built-in CA certificates */
  readonly ca?: Pem | undefined
  /** The client certificate, for servers that require one. @defaultValue none */
  readonly cert?: Pem | undefined
  /** The private key for `cert`. */
  readonly key?: Pem | undefined
  /** The passphrase of `key`. */
  readonly passphrase?: string | undefined
  /** The name to expect in server certificates, if not the host name. */
  readonly servername?: string | undefined
}

/** Options for ZooKeeper. */
export interface ZooKeeperOptions {
  /**
   * How to authenticate with the address's user and password: ZooKeeper's digest scheme, or SASL DIGEST-MD5.
   * @defaultValue `'digest'`
   */
  readonly login?: 'digest' | 'sasl' | undefined
  /**
   * Who may access the nodes Holdfast creates: anyone, or only the same user. All processes sharing a lock
   * must agree.
   * @defaultValue `'open'`
   */
  readonly acl?: 'open' | 'creator' | undefined
  /** TLS settings, for addresses that start with `zookeepers:`. */
  readonly tls?: TlsOptions | undefined
  /**
   * The maximum total size, in bytes, of the paths of the session's ephemeral nodes. A call that would exceed
   * it rejects with `UnavailableError`. Keep it below the servers' `jute.maxbuffer`: ZooKeeper closes a
   * session in one transaction that lists these paths, and cannot read back an oversized transaction.
   * @defaultValue 1 000 000
   */
  readonly maxEphemeralBytes?: number | undefined
  /**
   * Whether connecting creates the address's path if it is missing. Reads of a missing path find nothing.
   * @defaultValue `true`
   */
  readonly createRoot?: boolean | undefined
}

/** Validated ZooKeeper options. */
export interface ResolvedZooKeeper {
  readonly login: 'digest' | 'sasl' | undefined
  readonly acl: 'open' | 'creator'
  /** Undefined if the `tls` option was not set. */
  readonly tls: ResolvedTls | undefined
  /** The size limit for ephemeral node paths; undefined selects the store's default. */
  readonly maxEphemeralBytes: number | undefined
  readonly createRoot: boolean
}

/** Options for `node:tls`. */
export interface ResolvedTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
  readonly passphrase?: string
  readonly servername?: string
}

const KEYS: ReadonlySet<string> = new Set<keyof ZooKeeperOptions>([
  'login',
  'acl',
  'tls',
  'maxEphemeralBytes',
  'createRoot',
])
const TLS_KEYS: ReadonlySet<string> = new Set<keyof TlsOptions>([
  'ca',
  'cert',
  'key',
  'passphrase',
  'servername',
])

const LOGINS = ['digest', 'sasl'] as const
const ACLS = ['open', 'creator'] as const

/** Checks the options and fills in the defaults. @throws TypeError or RangeError naming the option */
export function resolveZooKeeper(options: ZooKeeperOptions = {}): ResolvedZooKeeper {
  rejectUnknownKeys(options, KEYS, 'zookeeper options')
  const { login, acl = 'open', tls, maxEphemeralBytes: bytes, createRoot = true } = options
  if (typeof createRoot !== 'boolean')
    throw new TypeError(`zookeeper.createRoot must be a boolean, but is ${describeValue(createRoot)}`)
  if (tls !== undefined) rejectUnknownKeys(tls, TLS_KEYS, 'zookeeper.tls options')
  return {
    login: login === undefined ? undefined : checkChoice(LOGINS, login, 'zookeeper.login'),
    acl: checkChoice(ACLS, acl, 'zookeeper.acl'),
    tls: tls === undefined ? undefined : resolveTls(tls),
    maxEphemeralBytes: bytes === undefined ? undefined : checkInteger(bytes, 'zookeeper.maxEphemeralBytes'),
    createRoot,
  }
}

function resolveTls(tls: TlsOptions): ResolvedTls {
  const definedEntries = Object.entries(tls).filter(([, value]) => value !== undefined)
  return Object.fromEntries(
    definedEntries.map(([key, value]) => [key, checkPem(value, `zookeeper.tls.${key}`)]),
  )
}

function checkPem(value: unknown, option: string): string {
  if (typeof value === 'string') return value
  if (value instanceof Uint8Array) return Buffer.from(value).toString()
  throw new TypeError(`${option} must be text or bytes, but is ${describeValue(value)}`)
}

function checkChoice<T extends string>(choices: readonly T[], value: unknown, option: string): T {
  const choice = choices.find((candidate) => candidate === value)
  if (choice !== undefined) return choice
  throw new TypeError(`${option} must be '${choices.join("' or '")}', but is ${describeValue(value)}`)
}
