/** What is looked at before it is known what it is. */
export type Unknown = Readonly<Record<string, unknown>>

/** How long a connection may take to be made, unless somebody waits for a shorter time. */
export const OPENING_MS = 10_000

/** Whether it is an object, or a function that may have methods as well. */
export function isObject(value: unknown): value is Unknown {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** What a setting says; undefined: nothing. */
export function word(value: unknown): string | undefined {
  return typeof value === 'number' || (typeof value === 'string' && value !== '') ? String(value) : undefined
}

/** Converts a pool's setting in seconds; undefined unless it is positive, since pools take 0 for no limit. */
export function limitInMs(seconds: unknown): number | undefined {
  const ms = Number(seconds) * 1_000
  return ms > 0 ? ms : undefined
}

/** Where a server is, as far as it is said. */
export interface Whereabouts {
  readonly host?: string | undefined
  readonly port?: string | number | undefined
  readonly database?: string | undefined
}

const PORTS = { postgres: 5_432, mysql: 3_306 }

/** An address as a user would write it. */
export function written(dialect: keyof typeof PORTS, whereabouts: Whereabouts): string {
  const { host = 'localhost', port = PORTS[dialect], database = '' } = whereabouts
  const name = host.includes(':') ? `[${host}]` : host
  // The path of a socket has no port.
  const where = host.startsWith('/') ? encodeURIComponent(host) : `${name}:${String(port)}`
  return `${dialect}://${where}/${database}`
}
