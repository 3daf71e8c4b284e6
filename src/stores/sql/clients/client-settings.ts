/** What is looked at before it is known what it is. */
export type UnknownObject = Readonly<Record<string, unknown>>

/** How long a connection may take to be made, unless somebody waits for a shorter time. */
export const CONNECT_TIMEOUT_MS = 10_000

/** Whether it is an object, or a function that may have methods as well. */
export function isObject(value: unknown): value is UnknownObject {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** What a setting says; undefined: nothing. */
export function settingToString(value: unknown): string | undefined {
  return typeof value === 'number' || (typeof value === 'string' && value !== '') ? String(value) : undefined
}

/** Converts a pool's setting in seconds; undefined unless it is positive, since pools take 0 for no limit. */
export function secondsToLimitMs(seconds: unknown): number | undefined {
  const ms = Number(seconds) * 1_000
  return ms > 0 ? ms : undefined
}

/** Where a server is, as far as it is said. */
export interface SqlEndpoint {
  readonly host?: string | undefined
  readonly port?: string | number | undefined
  readonly database?: string | undefined
}

const DEFAULT_PORTS = { postgres: 5_432, mysql: 3_306 }

/** An address as a user would write it. */
export function formatAddress(dialect: keyof typeof DEFAULT_PORTS, endpoint: SqlEndpoint): string {
  const { host = 'localhost', port = DEFAULT_PORTS[dialect], database = '' } = endpoint
  const name = host.includes(':') ? `[${host}]` : host
  // The path of a socket has no port.
  const authority = host.startsWith('/') ? encodeURIComponent(host) : `${name}:${String(port)}`
  return `${dialect}://${authority}/${database}`
}
