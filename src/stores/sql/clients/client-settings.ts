/** An object of unknown type, such as a user's pool or its settings. */
export type UnknownObject = Readonly<Record<string, unknown>>

/** The default timeout for opening a connection. */
export const CONNECT_TIMEOUT_MS = 10_000

/** Returns a number or a non-empty string as a string, and undefined for any other value. */
export function settingToString(value: unknown): string | undefined {
  return typeof value === 'number' || (typeof value === 'string' && value !== '') ? String(value) : undefined
}

/** Converts a pool's time limit from seconds to ms. Returns undefined unless it is positive, since 0 means no limit. */
export function secondsToLimitMs(seconds: unknown): number | undefined {
  const ms = Number(seconds) * 1_000
  return ms > 0 ? ms : undefined
}

/** The host, port and database of a server. Missing parts have defaults. */
export interface SqlEndpoint {
  readonly host?: string | undefined
  readonly port?: string | number | undefined
  readonly database?: string | undefined
}

const DEFAULT_PORTS = { postgres: 5_432, mysql: 3_306 }

/** Formats an endpoint as a URL without credentials. */
export function formatAddress(dialect: keyof typeof DEFAULT_PORTS, endpoint: SqlEndpoint): string {
  const { host = 'localhost', port = DEFAULT_PORTS[dialect], database = '' } = endpoint
  const name = host.includes(':') ? `[${host}]` : host
  // A Unix socket path has no port.
  const authority = host.startsWith('/') ? encodeURIComponent(host) : `${name}:${String(port)}`
  return `${dialect}://${authority}/${database}`
}
