/** Where the servers are, who asks, and where its nodes are: what {@link parseZooKeeperAddress} reads from one line of text. */
export interface ZooKeeperAddress {
  readonly servers: readonly ZooKeeperServer[]
  readonly tls: boolean
  /** The user that logs in; undefined without a login. */
  readonly user: string | undefined
  readonly password: string | undefined
  /** The node below which all others are: a path that begins with a slash and does not end with one. */
  readonly root: string
}

/** One server of an ensemble. */
export interface ZooKeeperServer {
  readonly host: string
  readonly port: number
}

const FORM = /^zookeeper(s?):\/\/(?:([^/?#]*)@)?([^/?#@]*)(\/[^?#@]*)?$/i
const HOST = /^(?:\[([0-9a-f:.]+)\]|([^:[\]\s]+))(?::(\d{1,5}))?$/i
const HIGHEST_PORT = 65_535
/** The ports that ZooKeeper's documentation uses for `clientPort` and `secureClientPort`. */
const USUAL_PORTS = { plain: 2_181, tls: 2_281 }
const USUAL_ROOT = '/holdfast'
const EXAMPLE = 'zookeeper://user:password@a:2181,b:2181,c:2181/locks'
const ENCODED = 'In a user or password write %23 for #, %2F for /, %3F for ? and %40 for @'

/** A server as it stands in addresses. */
export function titleOf({ host, port }: ZooKeeperServer): string {
  return `${host.includes(':') ? `[${host}]` : host}:${String(port)}`
}

/**
 * Reads `zookeeper://user:password@a:2181,b:2181,c:2181/locks`, and `zookeepers://` for TLS. User, password, ports and path may be
 * missing. Messages contain nothing of the address.
 * @throws TypeError for anything else
 */
export function parseZooKeeperAddress(text: string): ZooKeeperAddress {
  const match = FORM.exec(text)
  if (match === null) throw bad(`must be like ${EXAMPLE}, or zookeepers://… for TLS. ${ENCODED}`)
  const [, s, login, hosts = '', path = ''] = match
  const tls = s !== ''
  const usualPort = tls ? USUAL_PORTS.tls : USUAL_PORTS.plain
  const servers = hosts.split(',').map((host, i) => serverOf(host, usualPort, i + 1))
  return { servers, tls, ...loginOf(login), root: rootOf(path) }
}

function bad(why: string): TypeError {
  return new TypeError(`The address ${why}`)
}

function loginOf(login: string | undefined): Pick<ZooKeeperAddress, 'user' | 'password'> {
  if (login === undefined) return { user: undefined, password: undefined }
  const colon = login.indexOf(':')
  if (colon < 1) throw bad('must have user:password before the @, both or none')
  return { user: decoded(login.slice(0, colon)), password: decoded(login.slice(colon + 1)) }
}

function serverOf(given: string, usualPort: number, number: number): ZooKeeperServer {
  const [, v6, name, digits] = HOST.exec(given) ?? []
  const host = v6 ?? name
  const port = digits === undefined ? usualPort : Number(digits)
  if (host === undefined || port < 1 || port > HIGHEST_PORT)
    throw bad(
      `must name servers as host:port,host:port with ports from 1 to ${HIGHEST_PORT}, which number ${number} is not. ${ENCODED}`,
    )
  return { host: decoded(host), port }
}

/** A slash alone says no more than none: two services that write it differently must find the same locks. */
function rootOf(path: string): string {
  const root = decoded(path).replace(/\/$/, '')
  if (root === '') return USUAL_ROOT
  const names = root.split('/').slice(1)
  if (names.some((name) => ['', '.', '..'].includes(name)))
    throw bad('must end with a path like /locks or /team/locks, without empty parts and dots')
  return root
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw bad('has a % that begins no code: write %25')
  }
}
