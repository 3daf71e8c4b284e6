/** What the engine needs of a driver. Everything else about a library for PostgreSQL or MySQL stays behind this port. */

/** PostgreSQL ends a transaction of ours after this much silence, so that a dead connection does not keep rows locked. */
export const IDLE_IN_TRANSACTION_MS = 5_000

/** What a driver sends as it is: text and numbers, and bytes where they must not be taken for text. */
export type SqlValue = string | number | Buffer | null

/** What a statement answers. */
export interface StatementResult {
  /** The columns in their order. Numbers come as number, string or bigint, by driver and setting. */
  readonly rows: readonly (readonly unknown[])[]
  /** How many rows it has written. */
  readonly count: number
}

/** One connection of our own. */
export interface SqlConnection {
  /** Sends one statement in the same turn, and never a second time. Rejects with the driver's error. */
  run(text: string, values: readonly SqlValue[]): Promise<StatementResult>
  /** Calls back, once, when the connection is over, whoever ended it. */
  onClosed(listener: () => void): void
  /** Hears what PostgreSQL tells those who have sent LISTEN; undefined: this database tells nothing. */
  onNotification?(listener: (channel: string, payload: string) => void): void
  /** Ends it politely when its statements are answered. Never rejects. */
  end(): Promise<void>
  /** Cuts it. What is under way rejects. */
  destroy(): void
}

/** A driver with the settings of a user's pool or address. */
export interface SqlDriver {
  /** The library, for messages. */
  readonly name: 'pg' | 'postgres' | 'mysql2' | 'mariadb'
  /** Which statements the server understands; MariaDB understands those of MySQL. */
  readonly dialect: 'postgres' | 'mysql'
  /** Where the server is, as a user would write it, without secrets. */
  readonly address: string
  /** Lists the connection hooks that the user's pool has now. Holdfast's own connections do not run them. */
  readonly skippedHooks?: () => readonly string[]
  /** The lifetime that the user's pool gives a new connection; undefined if it has no limit. */
  readonly poolLifetimeMs?: () => number | undefined
  /**
   * Opens and configures a connection. `limitMs` (10 s) is how long the caller waits for it, and later for each reply.
   * Rejects with the driver's error, at the limit or when `signal` aborts, and leaves nothing open then.
   */
  connect(timeoutMs?: number, signal?: AbortSignal): Promise<SqlConnection>
}

const MAX_LIFETIME_MS = 60_000
const MIN_LIFETIME_MS = 1_000

/** The pause before the next attempt to replace an expired connection, which stays in use meanwhile. */
export const REPLACE_RETRY_MS = 5_000

/**
 * How long a new connection is used before it is replaced. After a failover, only a new connection follows the address
 * to the new primary, and the old primary may still accept writes.
 */
export function connectionLifetimeMs({ poolLifetimeMs }: SqlDriver): number {
  return Math.max(MIN_LIFETIME_MS, Math.min(MAX_LIFETIME_MS, poolLifetimeMs?.() ?? Infinity))
}
