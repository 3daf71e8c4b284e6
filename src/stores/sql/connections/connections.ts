import { abandonedError, type Delivery } from '../../../engine/engine.ts'
import { setReplyTimer } from '../../../util/timeouts.ts'
import type { StatementResult, SqlConnection, SqlDriver, SqlStatement, DialectName } from './driver.ts'
import { ConnectionPool, type PoolOptions } from './connection-pool.ts'
import type { ConnectionWait } from './connection-queue.ts'
import { isUsableAfter, toEngineError, toPoolerLoginOutage } from './errors.ts'
import { selectOnPrimary } from './mysql-primary.ts'

/** A statement to send, with its options. */
export interface StatementRequest extends SqlStatement {
  /**
   * Tracks the operation that this statement belongs to. If the caller gives up on the operation before a
   * connection is free, the statement is never sent.
   */
  readonly delivery?: Delivery | undefined
  /** Set for renewals, which have priority when waiting for a connection. */
  readonly hasPriority?: boolean | undefined
  /** Called right before the statement is sent. */
  readonly onSend?: (() => void) | undefined
}

/** Runs a statement within a transaction. */
export type RunInTransaction = (
  text: string,
  values: SqlStatement['values'],
  script?: SqlStatement['script'],
) => Promise<StatementResult>

interface OutgoingStatement extends SqlStatement {
  /** Whether the statement is inside a transaction, and so has no effect without a later COMMIT. */
  readonly uncommitted?: boolean
}

/**
 * Runs statements and transactions on Holdfast's own connection pool. A failure becomes an `EngineError`, or a
 * `SqlConflict` if the engine can recover from it.
 */
export class Connections extends ConnectionPool {
  readonly #dialect: DialectName
  readonly #options: PoolOptions

  constructor(driver: SqlDriver<DialectName>, options: PoolOptions) {
    super(driver, options, (connection) => this.#send(connection, pingOf(driver.dialect)))
    this.#dialect = driver.dialect
    this.#options = options
  }

  /** Resolves once the server has answered a statement that does nothing. */
  ping(wait?: ConnectionWait): Promise<unknown> {
    return this.use({ wait }, (connection) => this.#send(connection, pingOf(this.#dialect), wait))
  }

  run(request: StatementRequest): Promise<StatementResult> {
    return this.use(request, (connection) => {
      request.onSend?.()
      return this.#send(connection, request)
    })
  }

  /** Runs `work` in one transaction and commits it. If `work` or any statement fails, rolls back and rethrows. */
  transaction<T>(
    work: (run: RunInTransaction) => Promise<T>,
    { onSend, ...request }: Pick<StatementRequest, 'delivery' | 'hasPriority' | 'onSend'>,
  ): Promise<T> {
    return this.use(request, async (connection) => {
      const failures: unknown[] = []
      const run: RunInTransaction = (text, values, script) =>
        this.#send(connection, { text, values, script, uncommitted: true }).catch((error: unknown) => {
          failures.push(error)
          throw error
        })
      onSend?.()
      try {
        await run('BEGIN', [])
        const result = await work(run)
        // Throw if a statement failed, even if `work` caught the error. PostgreSQL would otherwise roll back
        // on COMMIT without reporting an error.
        if (failures.length > 0) throw failures[0]
        if (request.delivery?.abandoned) throw abandonedError()
        await this.#send(connection, { text: 'COMMIT', values: [] })
        return result
      } catch (error) {
        await this.#send(connection, { text: 'ROLLBACK', values: [] }).catch(() => connection.destroy())
        throw error
      }
    })
  }

  /** Sends a statement, and destroys the connection if no result arrives within the timeout. */
  async #send(
    connection: SqlConnection,
    { text, values, script, uncommitted = false }: OutgoingStatement,
    { clock, timeoutMs }: ConnectionWait = this.#options,
  ): Promise<StatementResult> {
    let timeoutError: Error | undefined
    const onTimeout = (): void => {
      timeoutError = new Error(`The database has not answered within ${String(timeoutMs)} ms`)
      connection.destroy()
      this.checkIdleConnections()
    }
    // A SQLite connection limits its own waiting.
    const timer =
      this.#dialect === 'sqlite'
        ? undefined
        : setReplyTimer(onTimeout, timeoutMs, { clock, keepAlive: false })
    try {
      const result = await connection.run(text, values, script)
      this.clearLastError()
      return result
    } catch (error) {
      throw this.#handleFailure(connection, timeoutError ?? error, uncommitted)
    } finally {
      timer?.cancel()
    }
  }

  #handleFailure(connection: SqlConnection, error: unknown, uncommitted: boolean): Error {
    const dialect = this.#dialect
    const outage = toPoolerLoginOutage(error, dialect)
    if (outage !== undefined || !isUsableAfter(error, dialect)) this.discard(connection, error)
    return outage ?? toEngineError({ error, dialect, uncommitted })
  }
}

function pingOf(dialect: DialectName): SqlStatement {
  return { text: dialect === 'mysql' ? selectOnPrimary('1') : 'SELECT 1', values: [] }
}
