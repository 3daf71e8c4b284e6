// Parses the TLS parameters of an address, as spelled by libpq, MySQL, JDBC, Prisma, Rails, Go and redis-py.
import { invalidAddress, SECRET_NAME, type Parameter, type AddressParts } from './syntax.ts'

/**
 * The TLS modes in order of precedence. If an address sets several modes, the one that comes last in this
 * list wins, so a request for TLS is never overruled.
 */
const TLS_MODES = [
  'disable',
  'allow',
  'prefer',
  'on',
  'require',
  'no-verify',
  'verify-ca',
  'verify-full',
] as const

/**
 * A TLS mode. The modes are the values of libpq's `sslmode`, plus `no-verify` from the `pg` driver, plus
 * `on`, which stands for `ssl=true`.
 */
export type TlsMode = (typeof TLS_MODES)[number]

/** The `node:tls` options whose values are read from files that the address names. */
export type TlsFile = 'ca' | 'cert' | 'key' | 'pfx'

/** The TLS settings of an address. */
export interface Tls {
  readonly mode: TlsMode
  readonly files: Readonly<Partial<Record<TlsFile, Parameter>>>
  /** The `node:tls` options whose values are written in the address itself, rather than read from files. */
  readonly options: Readonly<Record<string, unknown>>
}

/** The result of {@link readTls}. */
export interface ParsedTls {
  /** The TLS settings, or undefined if the address does not mention TLS. */
  readonly tls: Tls | undefined
  /** The parameters that are not about TLS. */
  readonly others: readonly Parameter[]
  readonly warnings: readonly string[]
}

/** Inputs other than query parameters that affect the TLS mode. */
export interface TlsContext {
  /** Whether the scheme or another setting requires TLS. */
  readonly required?: boolean
  /**
   * Default TLS parameters from environment variables. As in the drivers, an `sslmode` or `ssl` parameter in
   * the address overrides them.
   */
  readonly defaults?: readonly Parameter[]
}

/** Maps a normalised parameter value to a TLS mode, or to `null` if the value selects no mode. */
type ModeByValue = Readonly<Record<string, TlsMode | null>>

const ON_VALUES: ModeByValue = { true: 'on', 1: 'on', yes: 'on', on: 'on', enable: 'on', enabled: 'on' }
const OFF_VALUES = ['false', '0', 'no', 'off', 'disable', 'disabled', 'null']
const mapOffValuesTo = (mode: TlsMode | null): ModeByValue =>
  Object.fromEntries(OFF_VALUES.map((value) => [value, mode]))
const MODE_VALUES: ModeByValue = {
  ...{ ...ON_VALUES, ...mapOffValuesTo('disable'), allow: 'allow', prefer: 'prefer', preferred: 'prefer' },
  ...{ require: 'require', required: 'require', noverify: 'no-verify', skipverify: 'no-verify' },
  ...{ verifyca: 'verify-ca', verifyfull: 'verify-full', verifyidentity: 'verify-full' },
}

const HOST_CHECK_VALUES: ModeByValue = {
  ...Object.fromEntries(Object.keys(ON_VALUES).map((value) => [value, 'verify-full'] as const)),
  ...mapOffValuesTo(null),
}

/** Parameters that switch TLS on or off. */
const MODE_PARAMETERS: Readonly<Record<string, ModeByValue>> = {
  ...{ sslmode: MODE_VALUES, ssl: MODE_VALUES, tls: MODE_VALUES, usessl: MODE_VALUES, usetls: MODE_VALUES },
  ...{ secure: MODE_VALUES, encrypt: MODE_VALUES },
  requiressl: { ...ON_VALUES, ...mapOffValuesTo(null) },
  sslnegotiation: { direct: 'on', postgres: null },
}

/** Parameters that say how the server's certificate is checked. They imply TLS. */
const VERIFICATION_PARAMETERS: Readonly<Record<string, ModeByValue>> = {
  sslaccept: { strict: 'verify-full', acceptinvalidcerts: 'no-verify' },
  sslcertreqs: {
    ...{ none: 'no-verify', certnone: 'no-verify', optional: 'on', certoptional: 'on' },
    ...{ required: 'on', certrequired: 'on' },
  },
  verifyservercertificate: { true: 'on', false: 'no-verify' },
  ...{
    sslverify: HOST_CHECK_VALUES,
    sslverifyidentity: HOST_CHECK_VALUES,
    sslcheckhostname: HOST_CHECK_VALUES,
  },
}

/** The query parameters whose values are paths of certificate or key files. Setting one enables TLS. */
const FILE_PARAMETERS: Readonly<Record<string, TlsFile>> = {
  ...{ sslrootcert: 'ca', sslca: 'ca', sslcacerts: 'ca', tlsca: 'ca', cacert: 'ca', ca: 'ca' },
  ...{ sslcert: 'cert', sslcertfile: 'cert', tlscert: 'cert' },
  ...{ sslkey: 'key', sslkeyfile: 'key', tlskey: 'key', sslidentity: 'pfx' },
}

/**
 * TLS parameters that are accepted but do not affect the TLS mode. `sslsni` and `sslcompression` change
 * nothing, because Node.js always sends the server name and never compresses.
 */
const MODE_NEUTRAL_PARAMETERS = ['sslpassword', 'sslsni', 'sslcompression']

/** The values of the `tls` parameter that name a set of certificate authorities bundled with ioredis. */
export const IOREDIS_PROFILES: readonly string[] = ['RedisCloudFixed', 'RedisCloudFlexible']

/**
 * Matches parameter names that contain "ssl" or "tls" as a word. A name such as "accessLog", which contains
 * the letters by accident, does not match.
 */
const TLS_IN_NAME = /(?:^|[^a-z])(?:ssl|tls)|(?:ssl|tls)(?:$|[^a-z])|SSL|TLS|Ssl|Tls/
/**
 * Matches a query parameter that is preceded by the wrong delimiter. Examples are a second `?`, an
 * HTML-escaped `&amp;`, and an `&` or a space in the path.
 */
const MISPLACED_PAIR = /[?;&\s]([\w.[\]-]+)=([^?;&\s]*)/g

/**
 * Lower-cases a name or value and removes dashes, underscores and white space, so that `ssl-mode`, `sslMode`
 * and `ssl_mode` are equal.
 */
export function normaliseName(text: string): string {
  return text.toLowerCase().replace(/[-_\s]/g, '')
}

/**
 * Extracts the TLS settings from the query parameters.
 * @throws TypeError if a TLS value is invalid, or if ignoring an unsupported TLS parameter could leave the
 * connection unencrypted
 */
export function readTls(parts: AddressParts, context: TlsContext = {}): ParsedTls {
  rejectMisplacedParameters(parts)
  const { parameters } = parts
  const tlsParameters = parameters.filter(({ name }) => isTlsParameter(name))
  const unknownTlsParameters = parameters.filter(
    ({ name }) => !isTlsParameter(name) && TLS_IN_NAME.test(name),
  )
  const nonTlsParameters = parameters.filter(
    (parameter) => !tlsParameters.includes(parameter) && !unknownTlsParameters.includes(parameter),
  )
  // Ignore parameters with an empty value, such as `ssl=`, which usually come from an unset variable in a
  // template. Keep a bare `ssl` without `=`, which is a flag.
  const nonEmptyParameters = tlsParameters.filter(
    ({ raw, value }) => value.trim() !== '' || !raw.includes('='),
  )
  const mode = modeOf(nonEmptyParameters, context)
  const unsupportedParameters = unknownTlsParameters.filter(
    ({ value }) => !OFF_VALUES.includes(normaliseName(value)),
  )
  const [firstUnsupported] = unsupportedParameters
  if (firstUnsupported !== undefined && !disablesTls(nonEmptyParameters) && !guaranteesEncryption(mode))
    throw invalidAddress(
      `has ${firstUnsupported.label}, which Holdfast does not support: write sslmode=verify-full for TLS`,
    )
  return {
    tls:
      mode === undefined
        ? undefined
        : { mode, files: tlsFilesOf(nonEmptyParameters), options: inlineTlsOptionsOf(nonEmptyParameters) },
    others: nonTlsParameters,
    warnings: unsupportedParameters.map(({ label }) => `Holdfast does not support ${label}, and ignores it`),
  }
}

function isTlsParameter(name: string): boolean {
  const key = normaliseName(name)
  return (
    MODE_NEUTRAL_PARAMETERS.includes(key) ||
    [MODE_PARAMETERS, VERIFICATION_PARAMETERS, FILE_PARAMETERS].some((table) => Object.hasOwn(table, key))
  )
}

/** Whether a TLS mode guarantees an encrypted connection. */
function guaranteesEncryption(mode: TlsMode | undefined): boolean {
  return mode !== undefined && TLS_MODES.indexOf(mode) >= TLS_MODES.indexOf('on')
}

/**
 * Whether the `sslmode` or `useSSL` parameter disables TLS. As in libpq and JDBC, TLS then stays off even if
 * other parameters name certificate files.
 */
function disablesTls(parameters: readonly Parameter[]): boolean {
  const modeParameters = parameters.filter(({ name }) => ['sslmode', 'usessl'].includes(normaliseName(name)))
  return strongestMode(modesIn(modeParameters, MODE_PARAMETERS)) === 'disable'
}

function modeOf(parameters: readonly Parameter[], context: TlsContext): TlsMode | undefined {
  const overridesDefaults = parameters.some(({ name }) => name === 'sslmode' || name === 'ssl')
  const defaultModes = overridesDefaults ? [] : modesIn(context.defaults ?? [], MODE_PARAMETERS)
  const modes = [...modesIn(parameters, MODE_PARAMETERS), ...defaultModes]
  if (parameters.some(isSystemCa)) modes.push('verify-full')
  const isTlsOff =
    disablesTls(parameters) && !guaranteesEncryption(strongestMode(modes)) && context.required !== true
  if (isTlsOff && defaultModes.every((mode) => mode === 'disable')) return 'disable'
  const mode = strongestMode([...modes, ...modesIn(parameters, VERIFICATION_PARAMETERS)])
  const isTlsImplied = context.required === true || Object.keys(tlsFilesOf(parameters)).length > 0
  return isTlsImplied && !guaranteesEncryption(mode) ? 'require' : mode
}

function strongestMode(modes: readonly TlsMode[]): TlsMode | undefined {
  return TLS_MODES.filter((mode) => modes.includes(mode)).at(-1)
}

function modesIn(parameters: readonly Parameter[], table: Readonly<Record<string, ModeByValue>>): TlsMode[] {
  return parameters.flatMap(({ name, value, label }) => {
    const modeByValue = lookUp(table, normaliseName(name))
    if (modeByValue === undefined) return []
    const enablesTls = value === '' || isJson(value) || ['Amazon RDS', ...IOREDIS_PROFILES].includes(value)
    const mode = lookUp(modeByValue, enablesTls ? 'true' : normaliseName(value))
    if (mode !== undefined) return mode ?? []
    const expected =
      modeByValue === MODE_VALUES
        ? 'true, false, disable, prefer, require, verify-ca, verify-full or no-verify'
        : Object.keys(modeByValue).join(', ')
    throw new TypeError(`The value of ${label} is invalid: expected ${expected}`)
  })
}

function lookUp<T>(table: Readonly<Record<string, T>>, key: string): T | undefined {
  return Object.hasOwn(table, key) ? table[key] : undefined
}

function isJson(value: string): boolean {
  return value.trimStart().startsWith('{')
}

function isSystemCa({ name, value }: Parameter): boolean {
  return lookUp(FILE_PARAMETERS, normaliseName(name)) === 'ca' && value === 'system'
}

function tlsFilesOf(parameters: readonly Parameter[]): Tls['files'] {
  const files: Partial<Record<TlsFile, Parameter>> = {}
  for (const parameter of parameters) {
    const file = lookUp(FILE_PARAMETERS, normaliseName(parameter.name))
    if (file !== undefined && !isSystemCa(parameter)) files[file] = parameter
  }
  // `sslcert` has two meanings. Prisma uses it for the CA certificate. libpq uses it for the client
  // certificate, which always comes with a key.
  const { cert, ...rest } = files
  const isCertPrismaCa =
    files.pfx !== undefined || parameters.some(({ name }) => normaliseName(name) === 'sslaccept')
  return isCertPrismaCa && cert !== undefined && files.key === undefined ? { ca: cert, ...rest } : files
}

function inlineTlsOptionsOf(parameters: readonly Parameter[]): Tls['options'] {
  let options: Tls['options'] = {}
  for (const { name, value, label } of parameters) {
    if (normaliseName(name) === 'sslpassword') options = { ...options, passphrase: value }
    else if (isJson(value)) options = { ...options, ...parseObject(value, label) }
  }
  return options
}

function parseObject(json: string, label: string): object {
  try {
    return JSON.parse(json) as object
  } catch {
    // Do not pass on the SyntaxError: its message quotes the value, which may contain a private key.
    throw new TypeError(`The value of ${label} is not valid JSON`)
  }
}

/**
 * Rejects an address in which a TLS or password parameter follows the wrong delimiter, such as a second `?`.
 * Holdfast does not correct the delimiter itself. That would also activate other parameters that have been
 * ignored so far, and they could select a different lock table.
 * @throws TypeError if there is such a parameter
 */
export function rejectMisplacedParameters({ path, parameters }: AddressParts): void {
  const rawParameters = parameters.filter(({ value }) => !isJson(value)).map(({ raw }) => raw.trimStart())
  // A misplaced parameter can also end up in the path, host or database name. Check these for passwords as
  // well, because they are included when the address is logged.
  const hostAndDatabaseParameters = parameters.filter(({ name }) => name === 'host' || name === 'database')
  const displayedTexts = [path, ...hostAndDatabaseParameters.map(({ value }) => value)].map((text) =>
    text.replaceAll(',', ';'),
  )
  for (const text of [...displayedTexts, ...rawParameters])
    for (const [, name = '', value = ''] of text.matchAll(MISPLACED_PAIR)) {
      const isSecurityParameter =
        isTlsParameter(name) || TLS_IN_NAME.test(name) || normaliseName(name) === 'channelbinding'
      if (
        (isSecurityParameter && !OFF_VALUES.includes(normaliseName(value))) ||
        (displayedTexts.includes(text) && SECRET_NAME.test(name))
      )
        throw invalidAddress(
          'has a TLS or password parameter after a wrong delimiter: write ? before the first parameter, and & (not &amp;) before the others',
        )
    }
}

/**
 * Rejects `channel_binding=require`, which only PostgreSQL supports.
 * @throws TypeError if the parameters require channel binding
 */
export function rejectChannelBinding(parameters: readonly Parameter[]): void {
  if (
    parameters.some(
      ({ name, value }) => normaliseName(name) === 'channelbinding' && normaliseName(value) === 'require',
    )
  )
    throw invalidAddress(
      'requires channel binding, which only PostgreSQL supports: write sslmode=verify-full',
    )
}
