import type { SqliteFacts, UnavailableServer } from '../../engine/facts.ts'
import type { OpenSubscriberConnection } from '../../engine/subscriptions/subscriber.ts'
import type { SqlDriver } from './connections/driver.ts'
import type { Dialect, NotificationStatements } from './dialects/dialect.ts'

/** The processes that share a lock file. */
export interface Processes {
  /** The name under which this process's entries may be released when it has ended. Undefined if they may not. */
  readonly ownId: string | undefined
  /** Whether a process has certainly ended. */
  readonly hasEnded: (processId: string) => boolean
}

/**
 * The driver of a SQLite file. It supplies everything that is specific to SQLite, so that the engine does not
 * load that code for other databases.
 */
export interface SqliteDriver extends SqlDriver<'sqlite'> {
  readonly dialectFor: (table: string) => Dialect
  readonly notifications: NotificationStatements
  readonly openSubscriber: OpenSubscriberConnection
  readonly processes: Processes
  /** The step in which SQLite's clock advances, or 0 if it counts every millisecond. */
  readonly clockStepMs: number
  /** Set while a statement waits for another process to unlock the file. */
  readonly busyError: Error | undefined
  /** Resolves when the next batch of statements may run. */
  readonly beforeBatch: () => Promise<void>
  /** Calls `listener` if the file is deleted or replaced. Returns a function that removes the listener. */
  onLost(listener: () => void): () => void
  /** Collects the facts for the doctor. Never rejects. */
  collectFacts(): Promise<SqliteFacts | UnavailableServer>
}

/** The driver of any supported database. */
export type EngineDriver = SqlDriver | SqliteDriver
