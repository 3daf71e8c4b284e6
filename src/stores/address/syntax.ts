// The syntax that all addresses share. Error messages never quote the address, because a misplaced delimiter
// can put a password into any part of it.

/** One `name=value` pair of the query. */
export interface Parameter {
  readonly name: string
  readonly value: string
  /** The pair as it was written, for drivers that parse the address again. */
  readonly raw: string
  /** How error messages refer to the parameter, such as "the parameter sslmode". */
  readonly label: string
}

/** An address split at its delimiters. Only `parameters` are percent-decoded. */
export interface AddressParts {
  /** The scheme, in lower case. */
  readonly scheme: string
  /** The `user:password` part of the address, or undefined if the address has no `@`. */
  readonly login: string | undefined
  readonly hosts: string
  /** The path with its leading slash, or an empty string. */
  readonly path: string
  /** The path with any white space at its end. */
  readonly fullPath: string
  readonly parameters: readonly Parameter[]
}

/** A server endpoint. `host` is a host name, an IP address without brackets or a socket path. */
export interface Host {
  readonly host: string
  readonly port: number
}

/** Matches the names of parameters whose values are secret. */
export const SECRET_NAME: RegExp = /pass|pwd|secret|token|key|credential/i

/**
 * Matches what a shell, Kubernetes or a template would have replaced: `${NAME}`, `$(NAME)`, `$NAME` and `{{ name }}`. It
 * does not match PostgreSQL's `$user`, or a database name such as `account$default`, which some hosted services assign.
 */
export const VARIABLE_REFERENCE: RegExp = /\$[{(]|\{\{|(?<![a-z\d])\$(?!user\b)[a-z_]/i

/** Matches the names of parameters that can select a server, a database or a schema. */
const SELECTS_LOCKS =
  /^(host|port|path|socketPath|db|dbname|database|options|(current)?schema|(schema_)?search_path)$/i

/** The last sentence of an error about a setting whose correction can move the locks. */
export const MOVE_ADVICE = 'To move the locks, first stop all programs that share them'

const ADDRESS_PATTERN = /^([^:]*):\/\/(?:([^/?]*)@)?([^/?@]*)(\/[^?]*)?(?:\?(.*))?$/s
const HOST_PATTERN = /^(?:\[([0-9a-f:.]+)\]|([^:[\]=&;]*))(?::(\d{1,5}))?$/i
export const MAX_PORT = 65_535
/**
 * Matches one white space character. The zero-width space is listed separately, because `\s` does not include
 * it.
 */
const WHITE_SPACE_PATTERN = /[\s\u200B]/
const QUOTES = ['""', "''", '``', '\u201C\u201D', '\u2018\u2019']
/**
 * Matches the names of parameters whose values may contain an `@`. An `@` in any other parameter suggests
 * that the password contains an unencoded `?`, so that its remainder was parsed as the query.
 */
const MAY_CONTAIN_AT_SIGN = /user|pass|pwd|name$|^options$|ssl|tls|socket|^host$|^path$/i
/** Matches settings in the host list, as in .NET connection strings: `host:6380,password=…`. */
const SETTING_IN_HOST_LIST = new RegExp(`,\\w*(${SECRET_NAME.source})\\w*=|,ssl=`, 'i')
const ENCODING_HINT = 'In a user name or password, write %23 for #, %2F for /, %3F for ? and %40 for @'

/** Creates the error for a malformed address. `problem` completes the sentence "The address …". */
export function invalidAddress(problem: string): TypeError {
  return new TypeError(`The address ${problem}`)
}

/** Advice for a refused password whose parameter may have lost its plus signs. */
export function plusSignHint(name: string): string {
  return `A + in the parameter ${name} is read as a space: write %2B for a plus sign`
}

/**
 * Removes leading white space and enclosing quotes, which are often copied from env files and terminals.
 * White space after the closing quote is removed too. Trailing white space of an unquoted address is kept, so
 * that it stays part of a ZooKeeper root.
 */
export function stripQuotes(text: string): string {
  const withoutLeadingSpace = text.replace(/^[\s\u200B]+/, '')
  const trimmed = trimEnd(withoutLeadingSpace)
  return QUOTES.includes(trimmed.charAt(0) + trimmed.slice(-1))
    ? trimmed.slice(1, -1).trimStart()
    : withoutLeadingSpace
}

/** Like `String.trimEnd`, but also removes zero-width spaces. */
export function trimEnd(text: string): string {
  let end = text.length
  while (WHITE_SPACE_PATTERN.test(text.charAt(end - 1))) end--
  return text.slice(0, end)
}

/**
 * Splits `scheme://login@hosts/path?query` into its parts.
 * @throws TypeError if a delimiter is missing or misplaced
 */
export function splitAddress(text: string): AddressParts {
  if (/\s#[^@]*$/.test(text))
    throw invalidAddress('ends with a comment: put the comment on a line of its own')
  if (text.includes('#')) throw invalidAddress(`contains a #. ${ENCODING_HINT}`)
  const [, scheme, login, hosts = '', fullPath = '', query = ''] = ADDRESS_PATTERN.exec(text) ?? []
  if (scheme === undefined) throw invalidAddress('must have :// after its scheme')
  const path = trimEnd(fullPath)
  const parameters = parametersOf(trimEnd(query))
  const hasStrayAtSign = parameters.some(
    ({ name, raw }) => raw.includes('@') && (name.includes('@') || !MAY_CONTAIN_AT_SIGN.test(name)),
  )
  if (hasStrayAtSign || path.includes('@')) throw invalidAddress(`has an @ after the host. ${ENCODING_HINT}`)
  if (SETTING_IN_HOST_LIST.test(`${login ?? ''}@${hosts}`))
    throw invalidAddress('has settings in its host list: write user:password@host:port?name=value')
  if (/[\r\n]/.test(path)) throw invalidAddress('contains a line break')
  const settings = parameters.filter(({ name }) => SELECTS_LOCKS.test(name))
  if ([hosts, path, ...settings.map(({ raw }) => raw)].some((part) => VARIABLE_REFERENCE.test(part)))
    throw invalidAddress(
      'has a reference to a variable that was not expanded, so any locks have been under that very name. ' +
        `To keep them there, write %24 for $ and %7B for {, or name a PostgreSQL database in PGDATABASE. ${MOVE_ADVICE}`,
    )
  return {
    scheme: scheme.toLowerCase(),
    login,
    // A variable from a file with Windows line endings ends in a carriage return, as in `${HOST}:${PORT}`.
    hosts: trimEnd(hosts)
      .trim()
      .replace(/(?:\r\n?|\n)(?=[:.\]-])/g, ''),
    path,
    fullPath,
    parameters,
  }
}

function parametersOf(query: string): Parameter[] {
  // Error messages must not show the name of any parameter that follows a password or other secret. If the
  // secret contains an unencoded `&`, what looks like the next parameter's name is really the rest of the
  // secret. A few fixed names are exempt, because JDBC addresses have them after the password.
  let followsSecret = false
  // A variable's line ending is dropped, except from a login: see `lineBreakHints`.
  const pairs = query
    .split('&')
    .map((raw) => (/^\w*(user|pass)/i.test(raw) ? raw : raw.replace(/\r?\n?$/, '')))
    .filter((raw) => raw !== '')
  return pairs.map((raw, i) => {
    const [name = '', value = ''] = [...new URLSearchParams(`&${raw}`)][0] ?? []
    const isNameSafeToLog =
      raw.includes('=') && (followsSecret ? SELECTS_LOCKS : /^[\w.[\]-]{1,40}$/).test(name)
    followsSecret ||= SECRET_NAME.test(raw)
    return {
      name,
      value,
      raw,
      label: isNameSafeToLog ? `the parameter ${name}` : `parameter number ${i + 1}`,
    }
  })
}

/** Returns the last value of a parameter, or undefined if it is missing or empty. */
export function parameterValue(parameters: readonly Parameter[], name: string): string | undefined {
  return nonEmpty(parameters.filter((parameter) => parameter.name === name).at(-1)?.value)
}

/** Converts an empty string to undefined, because drivers treat it as a missing setting. */
export function nonEmpty(text: string | undefined): string | undefined {
  return text === '' ? undefined : text
}

/**
 * Returns the decoded user and password. The password is undefined if the login has no colon.
 * @throws TypeError if the percent-encoding is invalid
 */
export function credentialsOf({ login }: AddressParts): {
  readonly user?: string
  readonly password?: string
} {
  if (login === undefined) return {}
  const colon = login.indexOf(':')
  if (colon < 0) return { user: percentDecode(login) }
  return { user: percentDecode(login.slice(0, colon)), password: percentDecode(login.slice(colon + 1)) }
}

/**
 * Parses the host list, which is separated by commas or white space. A host may be empty and a port
 * undefined.
 * @throws TypeError if a host or port is invalid
 */
export function hostsOf({
  hosts,
}: AddressParts): { readonly host: string; readonly port: number | undefined }[] {
  return hosts.split(/\s*,\s*|\s+/).map((text, i) => {
    const [, ipv6, name, digits] = HOST_PATTERN.exec(text) ?? []
    const host = ipv6 ?? name
    const port = digits === undefined ? undefined : Number(digits)
    if (host === undefined || port === 0 || (port ?? 0) > MAX_PORT) throw invalidHost(i)
    return { host: percentDecode(host), port }
  })
}

/** Creates the error for an invalid entry at `index` (zero-based) of the host list. */
export function invalidHost(index: number): TypeError {
  const expected = `host:port or [IPv6]:port with a port from 1 to ${MAX_PORT}`
  return invalidAddress(
    `has an invalid host (number ${index + 1}): expected ${expected}. Check that its variables are set. ${ENCODING_HINT}`,
  )
}

/** Creates the error for an address without a host, which is what an unset variable leaves. */
export function missingHost(socketParameter?: string): TypeError {
  const socketHint =
    socketParameter === undefined ? '' : ` For a Unix socket, write ?${socketParameter}= and its path.`
  return invalidAddress(
    "has no host, perhaps because a variable is not set. The locks have been on each machine's own server. " +
      `To keep them there, write localhost as the host.${socketHint} ${MOVE_ADVICE}`,
  )
}

/** Formats a host as `host:port`, with brackets around an IPv6 address. */
export function formatHost({ host, port }: Host): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** Joins address parts into a URL without re-encoding them. */
export function joinAddress({
  scheme,
  login,
  hosts,
  path,
  parameters,
}: Omit<AddressParts, 'fullPath' | 'parameters'> & {
  readonly parameters: readonly Pick<Parameter, 'raw'>[]
}): string {
  const query = parameters.map(({ raw }) => raw).join('&')
  return `${scheme}://${login === undefined ? '' : `${login}@`}${hosts}${path}${query === '' ? '' : `?${query}`}`
}

/**
 * Percent-decodes one part of an address.
 * @throws TypeError if an escape sequence is invalid
 */
export function percentDecode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw invalidAddress(
      'has a % that does not start an escape sequence: write %25, unless it is a %NAME% that was not expanded',
    )
  }
}

/** How to log in to MySQL without its cache. `?ssl=true` would fail, because a stock server has its own CA. */
export const MYSQL_LOGIN_ADVICE: string =
  "add ?sslrootcert=PATH to the address, with a copy of the server's CA file (by default ca.pem in its data directory). " +
  'On a trusted network, ?sslmode=no-verify or ?allowPublicKeyRetrieval=true also works. ' +
  'In a pool, set ssl.ca or allowPublicKeyRetrieval'
