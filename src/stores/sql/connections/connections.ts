import { abandonedError, type Delivery } from '../../../engine/engine.js'
import {
  IDLE_IN_TRANSACTION_MS,
  type StatementResult,
  type SqlConnection,
  type SqlDriver,
  type SqlValue,
} from './driver.js'
import { ConnectionPool, type PoolOptions } from './connection-pool.js'
import { isUsableAfter, toEngineError } from './errors.js'

/** A statement on its way. */
export interface StatementRequest {
  readonly text: string
  readonly values: readonly SqlValue[]
  /** Whoever waits for it; abandoned before it was sent, it is never sent. */
  readonly delivery?: Delivery | undefined
  /** Renewals go before everything else that waits for a connection. */
  readonly urgent?: boolean | undefined
  /** Called right before it leaves. */
  readonly onSend?: (() => void) | undefined
}

/** Runs a statement within a transaction. */
export type RunInTransaction = (text: string, values: readonly SqlValue[]) => Promise<StatementResult>

/** Set per transaction, because a pooler would pass a session's setting on to other clients. MySQL has `wait_timeout`. */
const SET_IDLE_TIMEOUT = `SET LOCAL idle_in_transaction_session_timeout = ${String(IDLE_IN_TRANSACTION_MS)}`

interface OutgoingStatement {
  readonly text: string
  readonly values: readonly SqlValue[]
  readonly uncommitted?: boolean
}

/**
 * Our own connections for statements: opened when they are needed, closed when idle. What goes wrong is an `EngineError`, or a
 * `SqlConflict` where the engine can do something about it.
 */
export class Connections {
  readonly #pool: ConnectionPool
  readonly #dialect: SqlDriver['dialect']
  readonly #options: PoolOptions

  constructor(driver: SqlDriver, options: PoolOptions) {
    this.#pool = new ConnectionPool(driver, options, (connection) =>
      this.#send(connection, { text: 'SELECT 1', values: [] }),
    )
    this.#dialect = driver.dialect
    this.#options = options
  }

  /** Whether one is open and answers, as far as that is known. */
  get connected(): boolean {
    return this.#pool.connected
  }

  /** What went wrong last on the way to the server; undefined: nothing since it has answered. */
  get lastError(): Error | undefined {
    return this.#pool.lastError
  }

  run(request: StatementRequest): Promise<StatementResult> {
    return this.#pool.use(request, async (connection) => {
      request.onSend?.()
      return this.#send(connection, request)
    })
  }

  /** Runs `work` in one transaction and commits it. What rejects in it rolls everything back, and is passed on. */
  transaction<T>(
    work: (run: RunInTransaction) => Promise<T>,
    { onSend, ...request }: Pick<StatementRequest, 'delivery' | 'urgent' | 'onSend'>,
  ): Promise<T> {
    return this.#pool.use(request, async (connection) => {
      const failures: unknown[] = []
      const run: RunInTransaction = (text, values) =>
        this.#send(connection, { text, values, uncommitted: true }).catch((error: unknown) => {
          failures.push(error)
          throw error
        })
      onSend?.()
      try {
        await run('BEGIN', [])
        if (this.#dialect === 'postgres') await run(SET_IDLE_TIMEOUT, [])
        const result = await work(run)
        // PostgreSQL answers the COMMIT of what has failed as if all was well.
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

  /** Calls back when a connection is back after all were lost. Returns how to stop. */
  onReconnect(listener: () => void): () => void {
    return this.#pool.onReconnect(listener)
  }

  /** Keeps one connection open whenever `isNeeded` returns true, because a full server would not give it back. */
  stayConnectedWhile(isNeeded: () => boolean): void {
    this.#pool.stayConnectedWhile(isNeeded)
  }

  /** Answers went missing: opens connections anew. */
  reopen(): void {
    this.#pool.reopen()
  }

  /** Closes them all. Work that outlives this may still release what it holds, over a connection that is closed behind it. */
  drain(): Promise<void> {
    return this.#pool.drain()
  }

  /** Closes them for good. */
  close(): Promise<void> {
    return this.#pool.close()
  }

  /** `harmless`: nothing of it lasts without a COMMIT. */
  async #send(
    connection: SqlConnection,
    { text, values, uncommitted = false }: OutgoingStatement,
  ): Promise<StatementResult> {
    const { clock, timeoutMs } = this.#options
    let timeoutError: Error | undefined
    const onTimeout = (): void => {
      timeoutError = new Error(`The database has not answered within ${String(timeoutMs)} ms`)
      connection.destroy()
    }
    const timer = clock.setTimer(onTimeout, timeoutMs, false)
    try {
      const result = await connection.run(text, values)
      this.#pool.clearLastError()
      return result
    } catch (error) {
      throw this.#handleFailure(connection, timeoutError ?? error, uncommitted)
    } finally {
      timer.cancel()
    }
  }

  #handleFailure(connection: SqlConnection, error: unknown, uncommitted: boolean): Error {
    const dialect = this.#dialect
    if (!isUsableAfter(error, dialect)) this.#pool.discard(connection, error)
    return toEngineError({ error, dialect, uncommitted })
  }
}
