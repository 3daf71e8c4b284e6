import { IDLE_IN_TRANSACTION_MS, type StatementResult, type SqlValue } from '../connections/driver.js'
import { serverTimeoutMs } from './base-connection.js'

/** The operations that a session needs from a pg or postgres.js connection. */
export interface PostgresWire {
  /** Sends one statement with the extended protocol. */
  send(text: string, values: readonly SqlValue[], inTransaction: boolean): Promise<StatementResult>
  /** Sends several statements in one round trip. */
  sendScript(text: string): Promise<unknown>
  /** The backend process id from the handshake. A pooler reports a fake one, which is how it is detected. */
  processId(): number | undefined
}

/** The fields of a NoticeResponse that are used. pg has `severity` only in the server's language. */
export interface Notice {
  readonly severity?: string | undefined
  readonly code?: string | undefined
  readonly message?: string | undefined
}

/** A server parameter that affects the behaviour of our statements. */
interface SessionParameter {
  readonly name: string
  readonly value: string
  /** Matches the values that must be overridden, as `current_setting` shows them. */
  readonly unsuitable: RegExp
  /** Not set behind a pooler: it concerns the time between transactions, or is not worth two more round trips. */
  readonly directOnly?: true
}

const BELOW_A_SECOND = /^\d{1,3}ms$/

/** `default_transaction_read_only` is left alone, because operators use it to fence a demoted primary. */
const PARAMETERS: readonly SessionParameter[] = [
  { name: 'synchronous_commit', value: 'on', unsuitable: /^(off|local)$/ },
  // A warning is the only sign that a commit has stopped waiting for its standby.
  { name: 'client_min_messages', value: 'warning', unsuitable: /^error$/ },
  {
    name: 'default_transaction_isolation',
    value: 'read committed',
    unsuitable: /^(repeatable read|serializable)$/,
  },
  { name: 'client_encoding', value: 'UTF8', unsuitable: /^(?!UTF8$)/ },
  { name: 'array_nulls', value: 'on', unsuitable: /^off$/ },
  { name: 'exit_on_error', value: 'off', unsuitable: /^on$/ },
  { name: 'statement_timeout', value: '0', unsuitable: BELOW_A_SECOND },
  { name: 'lock_timeout', value: '0', unsuitable: BELOW_A_SECOND },
  { name: 'transaction_timeout', value: '0', unsuitable: BELOW_A_SECOND },
  { name: 'idle_in_transaction_session_timeout', value: '0', unsuitable: BELOW_A_SECOND },
  { name: 'idle_session_timeout', value: '0', unsuitable: /^(?!0$)/, directOnly: true },
  // A plan that was prepared for a small table would keep scanning it, until the next automatic ANALYZE.
  { name: 'enable_seqscan', value: 'off', unsuitable: /^on$/, directOnly: true },
  // An unavoidable scan then has an estimated cost that would trigger JIT compilation.
  { name: 'jit', value: 'off', unsuitable: /^on$/, directOnly: true },
]

/** A parameter that the server's version lacks is NULL. */
const READ_PARAMETERS = `SELECT pg_backend_pid(), ${PARAMETERS.map(({ name }) => `current_setting('${name}', true)`).join(', ')}`

const EMPTY_RESULT: StatementResult = { rows: [], count: 0 }

/**
 * Runs statements independently of the server's defaults, and rejects those that raise a warning.
 *
 * A direct connection sets its parameters once. Behind a pooler they would reach other clients and miss our own later
 * statements, so there each statement gets a transaction with `SET LOCAL`, but only if a default is unsuitable.
 */
export class PostgresSession {
  readonly #wire: PostgresWire
  /** Begins a transaction with our parameters; undefined if the session has them already. */
  #begin: string | undefined
  #inTransaction = false
  #warning: Notice | undefined

  constructor(wire: PostgresWire) {
    this.#wire = wire
  }

  /**
   * Reads and overrides the server's parameters. Must finish before the first statement. `timeoutMs` is how long the
   * client waits for a reply.
   */
  async configure(timeoutMs: number): Promise<void> {
    const { rows } = await this.#wire.send(READ_PARAMETERS, [], false)
    const [processId, ...current] = rows[0] ?? []
    const parameters = PARAMETERS.flatMap(({ name, value, unsuitable, directOnly }, i) => {
      const found = current[i]
      if (typeof found !== 'string') return []
      const isUnsuitable = unsuitable.test(found)
      return [{ assignment: `${name} = '${isUnsuitable ? value : found}'`, isUnsuitable, directOnly }]
    })
    // Ends a timed-out statement on the server if our cancel request is lost.
    const timeout = `statement_timeout = ${String(serverTimeoutMs(timeoutMs))}`
    if (Number(processId) === this.#wire.processId()) {
      // Suitable values are set too, so that a reload of the server's configuration cannot change them.
      await this.#wire.sendScript(script('SET', [...parameters.map(({ assignment }) => assignment), timeout]))
      return
    }
    const overrides = parameters.flatMap(({ assignment, isUnsuitable, directOnly }) =>
      isUnsuitable && !directOnly ? assignment : [],
    )
    const idle = `idle_in_transaction_session_timeout = ${String(IDLE_IN_TRANSACTION_MS)}`
    if (overrides.length > 0)
      this.#begin = `BEGIN ISOLATION LEVEL READ COMMITTED; ${script('SET LOCAL', [...overrides, timeout, idle])}`
  }

  /** The adapter passes every notice of the server here. */
  readonly onNotice = (notice: Notice): void => {
    // Class 01 identifies a warning in any language.
    if (notice.severity === 'WARNING' || notice.code?.startsWith('01') === true) this.#warning = notice
  }

  /**
   * Sends a statement. If a commit's wait for the standby is cancelled, PostgreSQL warns and then reports success.
   * That warning has no code of its own and may be translated, so any warning makes the outcome unknown.
   */
  readonly send = async (text: string, values: readonly SqlValue[]): Promise<StatementResult> => {
    this.#takeWarning()
    const result = await this.#send(text, values)
    const warning = this.#takeWarning()
    // After a failed COMMIT, ROLLBACK warns that there is no transaction.
    if (warning === undefined || text === 'ROLLBACK') return result
    throw new Error(`A write may not be durable, because the database warned: ${warning.message ?? ''}`)
  }

  #takeWarning(): Notice | undefined {
    const warning = this.#warning
    this.#warning = undefined
    return warning
  }

  #send(text: string, values: readonly SqlValue[]): Promise<StatementResult> {
    const [begin, wasInTransaction] = [this.#begin, this.#inTransaction]
    this.#inTransaction = text === 'BEGIN' || (wasInTransaction && text !== 'COMMIT' && text !== 'ROLLBACK')
    if (begin === undefined || wasInTransaction) return this.#wire.send(text, values, wasInTransaction)
    return text === 'BEGIN'
      ? this.#wire.sendScript(begin).then(() => EMPTY_RESULT)
      : this.#wrap(begin, text, values)
  }

  async #wrap(begin: string, text: string, values: readonly SqlValue[]): Promise<StatementResult> {
    try {
      await this.#wire.sendScript(begin)
      const result = await this.#wire.send(text, values, true)
      await this.#wire.send('COMMIT', [], true)
      return result
    } catch (error) {
      // This fails only on a broken connection, which the first error describes better.
      await this.#wire.send('ROLLBACK', [], true).catch(() => undefined)
      throw error
    }
  }
}

function script(command: string, assignments: readonly string[]): string {
  return assignments.map((assignment) => `${command} ${assignment}`).join('; ')
}
