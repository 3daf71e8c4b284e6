/** What the engine needs of a driver. Everything else about a library for PostgreSQL or MySQL stays behind this port. */

/** What a driver sends as it is: text and numbers, and bytes where they must not be taken for text. */
export type SqlValue = string | number | Buffer | null

/** What a statement answers. */
export interface SqlAnswer {
  /** The columns in their order. Numbers come as number, string or bigint, by driver and setting. */
  readonly rows: readonly (readonly unknown[])[]
  /** How many rows it has written. */
  readonly count: number
}

/** One connection of our own. */
export interface SqlConnection {
  /** Sends one statement in the same turn, and never a second time. Rejects with the driver's error. */
  run(text: string, values: readonly SqlValue[]): Promise<SqlAnswer>
  /** Calls back, once, when the connection is over, whoever ended it. */
  onClosed(listener: () => void): void
  /** Hears what PostgreSQL tells those who have sent LISTEN; undefined: this database tells nothing. */
  onMessage?(listener: (channel: string, payload: string) => void): void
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
  /**
   * Opens one more connection, with a listener for its errors from the start. Rejects with the driver's error, or with one of
   * ours if it is not there within `limitMs` (10 s); nothing is left of it then.
   */
  connect(limitMs?: number): Promise<SqlConnection>
}
