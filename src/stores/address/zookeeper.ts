import {
  credentialsOf,
  percentDecode,
  formatHost,
  hostsOf,
  invalidAddress,
  invalidHost,
  MOVE_ADVICE,
  type Host,
  type AddressParts,
} from './syntax.ts'
import { rejectMisplacedParameters } from './tls.ts'

/** The address of a ZooKeeper ensemble. */
export interface ZooKeeperAddress {
  readonly store: 'zookeeper'
  readonly display: string
  readonly servers: readonly Host[]
  readonly tls: boolean
  /** The user name, or undefined if the address has no credentials. */
  readonly user: string | undefined
  readonly password: string | undefined
  /** The parent of all Holdfast's nodes: a path that starts with a slash and does not end with one. */
  readonly root: string
}

/** The ports that ZooKeeper's documentation uses for `clientPort` and `secureClientPort`. */
const DEFAULT_PORTS = { plain: 2_181, tls: 2_281 }
const DEFAULT_ROOT = '/holdfast'
/** Likely mistakes in a root, each with its description and its percent-encoded form. */
const ROOT_MISTAKES: readonly (readonly [RegExp, string, string])[] = [
  [
    /,|\s\S+:\d+/,
    'seems to contain a server, but the path comes once, after the last server',
    '%2C for a comma, and %20 for a space',
  ],
  [/[\s\u200B]\/?$/, 'ends in white space', 'that character percent-encoded, such as %20 for a plain space'],
  [/["';]$/, 'ends in a quote or semicolon', '%22, %27 or %3B'],
]

/**
 * Parses `zookeeper://user:password@a:2181,b:2181/locks`, or `zookeepers://…` for TLS.
 * @throws TypeError if the address is invalid
 */
export function parseEnsembleAddress(parts: AddressParts): ZooKeeperAddress {
  rejectMisplacedParameters(parts)
  if (parts.parameters.length > 0)
    throw invalidAddress(
      'of ZooKeeper takes no parameters: write zookeepers:// for TLS, and put other settings in the zookeeper option',
    )
  const tls = parts.scheme === 'zookeepers'
  const servers = hostsOf(parts).map(({ host, port }, i) => {
    if (host === '') throw invalidHost(i)
    return { host, port: port ?? (tls ? DEFAULT_PORTS.tls : DEFAULT_PORTS.plain) }
  })
  const { user, password } = credentialsOf(parts)
  if (user === '' || (user !== undefined && password === undefined))
    throw invalidAddress('must have both user and password before the @')
  const root = rootOf(parts)
  const display = `${parts.scheme}://${servers.map(formatHost).join(',')}${root}`
  return {
    store: 'zookeeper',
    display,
    servers,
    tls,
    user,
    password,
    root,
  }
}

/** Returns the path of the ZooKeeper node under which locks are stored. Correcting a typo would move them, so it is refused. */
function rootOf({ fullPath: path }: AddressParts): string {
  // ZooKeeper refuses these in a path.
  if (/[\t\r\n\uFEFF]/.test(path))
    throw invalidAddress('has a line break, tab or byte order mark in its root: remove it')
  const [, mistake, escapes] = ROOT_MISTAKES.find(([pattern]) => pattern.test(path)) ?? []
  if (mistake !== undefined)
    throw invalidAddress(
      `has a root that ${mistake}. The locks have been under the root as it is written. ` +
        `To keep them there, write ${String(escapes)}. ${MOVE_ADVICE}`,
    )
  const root = percentDecode(path).replace(/\/$/, '')
  if (root === '') return DEFAULT_ROOT
  const segments = root.split('/').slice(1)
  if (segments.some((name) => ['', '.', '..'].includes(name)))
    throw invalidAddress('must end with a path like /locks or /team/locks, with no empty, . or .. segments')
  return root
}
