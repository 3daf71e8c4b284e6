import { abandonedError, type Delivery } from '../../../engine/engine.js'
import {
  IDLE_IN_TRANSACTION_MS,
  type SqlAnswer,
  type SqlConnection,
  type SqlDriver,
  type SqlValue,
} from './driver.js'
import { ConnectionPool, type ConnectionLimits } from './connection-pool.js'
import { isUsableAfter, toEngineError } from './errors.js'

/** A statement on its way. */
export interface Errand {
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
export type RunInside = (text: string, values: readonly SqlValue[]) => Promise<SqlAnswer>

/** Set per transaction, because a pooler would pass a session's setting on to other clients. MySQL has `wait_timeout`. */
const ENDS_IF_SILENT = `SET LOCAL idle_in_transaction_session_timeout = ${String(IDLE_IN_TRANSACTION_MS)}`

interface Question {
  readonly text: string
  readonly values: readonly SqlValue[]
  readonly harmless?: boolean
}

/**
 * Our own connections for statements: opened when they are needed, closed when idle. What goes wrong is an `EngineError`, or a
 * `SqlConflict` where the engine can do something about it.
 */
export class Connections {
  readonly #pool: ConnectionPool
  readonly #dialect: SqlDriver['dialect']
  readonly #limits: ConnectionLimits

  constructor(driver: SqlDriver, limits: ConnectionLimits) {
    this.#pool = new ConnectionPool(driver, limits, (connection) =>
      this.#ask(connection, { text: 'SELECT 1', values: [] }),
    )
    this.#dialect = driver.dialect
    this.#limits = limits
  }

  /** Whether one is open and answers, as far as that is known. */
  get connected(): boolean {
    return this.#pool.connected
  }

  /** What went wrong last on the way to the server; undefined: nothing since it has answered. */
  get trouble(): Error | undefined {
    return this.#pool.trouble
  }

  run(errand: Errand): Promise<SqlAnswer> {
    return this.#pool.use(errand, async (connection) => {
      errand.onSend?.()
      return this.#ask(connection, errand)
    })
  }

  /** Runs `work` in one transaction and commits it. What rejects in it rolls everything back, and is passed on. */
  transaction<T>(
    work: (run: RunInside) => Promise<T>,
    { onSend, ...wish }: Pick<Errand, 'delivery' | 'urgent' | 'onSend'>,
  ): Promise<T> {
    return this.#pool.use(wish, async (connection) => {
      const failures: unknown[] = []
      const run: RunInside = (text, values) =>
        this.#ask(connection, { text, values, harmless: true }).catch((error: unknown) => {
          failures.push(error)
          throw error
        })
      onSend?.()
      try {
        await run('BEGIN', [])
        if (this.#dialect === 'postgres') await run(ENDS_IF_SILENT, [])
        const result = await work(run)
        // PostgreSQL answers the COMMIT of what has failed as if all was well.
        if (failures.length > 0) throw failures[0]
        if (wish.delivery?.abandoned) throw abandonedError()
        await this.#ask(connection, { text: 'COMMIT', values: [] })
        return result
      } catch (error) {
        await this.#ask(connection, { text: 'ROLLBACK', values: [] }).catch(() => connection.destroy())
        throw error
      }
    })
  }

  /** Calls back when a connection is back after all were lost. Returns how to stop. */
  onLinkChange(listener: () => void): () => void {
    return this.#pool.onLinkChange(listener)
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
  rest(): Promise<void> {
    return this.#pool.rest()
  }

  /** Closes them for good. */
  close(): Promise<void> {
    return this.#pool.close()
  }

  /** `harmless`: nothing of it lasts without a COMMIT. */
  async #ask(connection: SqlConnection, { text, values, harmless = false }: Question): Promise<SqlAnswer> {
    const { clock, patienceMs } = this.#limits
    let late: Error | undefined
    const giveUp = (): void => {
      late = new Error(`The database has not answered within ${String(patienceMs)} ms`)
      connection.destroy()
    }
    const timer = clock.setTimer(giveUp, patienceMs, false)
    try {
      const answer = await connection.run(text, values)
      this.#pool.answered()
      return answer
    } catch (error) {
      throw this.#judged(connection, late ?? error, harmless)
    } finally {
      timer.cancel()
    }
  }

  #judged(connection: SqlConnection, error: unknown, harmless: boolean): Error {
    const dialect = this.#dialect
    if (!isUsableAfter(error, dialect)) this.#pool.discard(connection, error)
    return toEngineError({ error, dialect, harmless })
  }
}
