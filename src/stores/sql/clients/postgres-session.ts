import { IDLE_TRANSACTION_TIMEOUT_MS, type StatementResult, type SqlValue } from '../connections/driver.ts'
import { serverTimeoutMs } from './base-connection.ts'

/** Keeps Pgpool-II from sending a read to a standby, whatever its list of writing functions. */
const ON_PRIMARY = '/*NO LOAD BALANCE*/'

/** The operations that a session needs from a pg or postgres.js connection. */
export interface PostgresWire {
  /** Sends one statement with the extended protocol. */
  send(text: string, values: readonly SqlValue[], inTransaction: boolean): Promise<StatementResult>
  /** Sends several statements in one round trip. */
  sendScript(text: string): Promise<unknown>
  /** The backend process id from the handshake. A pooler reports a fake id, which lets us detect the pooler. */
  processId(): number | undefined
}

/** The fields of a PostgreSQL notice that Holdfast reads. With pg, `severity` may be a translated word. */
export interface Notice {
  readonly severity?: string | undefined
  readonly code?: string | undefined
  readonly message?: string | undefined
}

/** A server parameter that affects the behaviour of our statements. */
interface SessionParameter {
  readonly name: string
  readonly value: string
  /** Matches the parameter values that are unsuitable for Holdfast, in the format of `current_setting()`. */
  readonly unsuitable: RegExp
  /**
   * If true, the parameter is set only on direct connections. Behind a connection pooler, setting it would
   * need a transaction around each statement, and this parameter is not worth that cost.
   */
  readonly directOnly?: true
}

const SUBSECOND_DURATION_PATTERN = /^\d{1,3}ms$/

/**
 * The parameters to check and override. `default_transaction_read_only` is left alone, because operators use it to
 * fence a demoted primary.
 */
const PARAMETERS: readonly SessionParameter[] = [
  { name: 'synchronous_commit', value: 'on', unsuitable: /^(off|local)$/ },
  // We must receive warnings: PostgreSQL only warns when a commit was not confirmed by the standby.
  { name: 'client_min_messages', value: 'warning', unsuitable: /^error$/ },
  {
    name: 'default_transaction_isolation',
    value: 'read committed',
    unsuitable: /^(repeatable read|serializable)$/,
  },
  { name: 'client_encoding', value: 'UTF8', unsuitable: /^(?!UTF8$)/ },
  { name: 'array_nulls', value: 'on', unsuitable: /^off$/ },
  { name: 'exit_on_error', value: 'off', unsuitable: /^on$/ },
  { name: 'statement_timeout', value: '0', unsuitable: SUBSECOND_DURATION_PATTERN },
  { name: 'lock_timeout', value: '0', unsuitable: SUBSECOND_DURATION_PATTERN },
  { name: 'transaction_timeout', value: '0', unsuitable: SUBSECOND_DURATION_PATTERN },
  { name: 'idle_in_transaction_session_timeout', value: '0', unsuitable: SUBSECOND_DURATION_PATTERN },
  { name: 'idle_session_timeout', value: '0', unsuitable: /^(?!0$)/, directOnly: true },
  // Disable sequential scans. Otherwise a statement prepared while the table was small would keep scanning
  // the whole table until the next automatic ANALYZE.
  { name: 'enable_seqscan', value: 'off', unsuitable: /^on$/, directOnly: true },
  // Disable JIT compilation. With `enable_seqscan` off, an unavoidable sequential scan gets such a high cost
  // estimate that it would trigger a slow compilation.
  { name: 'jit', value: 'off', unsuitable: /^on$/, directOnly: true },
]

/**
 * Reads the backend process id, whether the server is read-only, and each parameter. A parameter that the server does
 * not know is returned as NULL.
 */
const READ_PARAMETERS_SQL = `SELECT pg_backend_pid(), current_setting('transaction_read_only'), ${PARAMETERS.map(({ name }) => `current_setting('${name}', true)`).join(', ')}`

/** Makes PostgreSQL abort our transaction if it stays idle. */
const IDLE_TIMEOUT_ASSIGNMENT = `idle_in_transaction_session_timeout = ${String(IDLE_TRANSACTION_TIMEOUT_MS)}`

const EMPTY_RESULT: StatementResult = { rows: [], count: 0 }

/**
 * Runs statements with the server parameters that Holdfast needs, whatever the server's defaults are. Rejects
 * any statement that raises a warning.
 *
 * On a direct connection, the parameters are set once. Behind a pooler, session parameters would leak to
 * other clients and might not apply to our later statements. If a parameter must be overridden behind a
 * pooler, each statement therefore runs in a transaction that uses `SET LOCAL`.
 */
export class PostgresSession {
  readonly #wire: PostgresWire
  /** The SQL that begins a transaction and sets our parameters. Undefined if the session's parameters are suitable. */
  #beginSql: string | undefined
  #isDirect = false
  #seemsReadOnly = false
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
    const { rows } = await this.#wire.send(READ_PARAMETERS_SQL, [], false)
    const [processId, readOnly, ...currentValues] = rows[0] ?? []
    this.#isDirect = Number(processId) === this.#wire.processId()
    this.#seemsReadOnly = readOnly === 'on'
    const parameters = PARAMETERS.flatMap(({ name, value, unsuitable, directOnly }, i) => {
      const currentValue = currentValues[i]
      if (typeof currentValue !== 'string') return []
      const isUnsuitable = unsuitable.test(currentValue)
      return [{ assignment: `${name} = '${isUnsuitable ? value : currentValue}'`, isUnsuitable, directOnly }]
    })
    // The server-side timeout stops an overdue statement even if our cancel request never arrives.
    const timeouts = [`statement_timeout = ${String(serverTimeoutMs(timeoutMs))}`, IDLE_TIMEOUT_ASSIGNMENT]
    if (this.#isDirect) {
      // Set every parameter, even one that already has a suitable value, so that reloading the server's
      // configuration cannot change it.
      await this.#wire.sendScript(
        buildSetStatements('SET', [...parameters.map(({ assignment }) => assignment), ...timeouts]),
      )
      return
    }
    const overrides = parameters.flatMap(({ assignment, isUnsuitable, directOnly }) =>
      isUnsuitable && !directOnly ? assignment : [],
    )
    if (overrides.length > 0)
      this.#beginSql = `BEGIN ISOLATION LEVEL READ COMMITTED; ${buildSetStatements('SET LOCAL', [...overrides, ...timeouts])}`
  }

  /** Whether the server is a standby, or its sessions are read-only by default. Call it after `configure`. */
  async isReadOnly(): Promise<boolean> {
    if (!this.#seemsReadOnly) return false
    // Pgpool-II may have asked a standby. It sends a statement with a volatile function to the primary.
    const { rows } = await this.#wire.send(
      "SELECT current_setting('transaction_read_only'), random()",
      [],
      false,
    )
    return rows[0]?.[0] === 'on'
  }

  /** Records server warnings. The adapter calls this for every notice that it receives. */
  readonly onNotice = (notice: Notice): void => {
    // `severity` may be translated, so also check the SQLSTATE. Codes that start with 01 are warnings.
    if (notice.severity === 'WARNING' || notice.code?.startsWith('01') === true) this.#warning = notice
  }

  /**
   * Sends a statement, and rejects if the server raises any warning. PostgreSQL reports success with only a
   * warning when a commit stops waiting for the standby. We cannot distinguish that warning from others,
   * because it has no specific code and its text may be translated.
   */
  readonly send = async (text: string, values: readonly SqlValue[]): Promise<StatementResult> => {
    this.#takeWarning()
    // Behind Pgpool-II, a session looks direct if a standby has answered. Others get no comment, which would name their traces.
    const mayReachStandby = (!this.#isDirect || this.#seemsReadOnly) && text.startsWith('SELECT')
    const result = await this.#send(mayReachStandby ? ON_PRIMARY + text : text, values)
    const warning = this.#takeWarning()
    // Ignore warnings from ROLLBACK. After a failed COMMIT, it only warns that no transaction is open.
    if (warning === undefined || text === 'ROLLBACK') return result
    throw new Error(`A write may not be durable, because the database warned: ${warning.message ?? ''}`)
  }

  #takeWarning(): Notice | undefined {
    const warning = this.#warning
    this.#warning = undefined
    return warning
  }

  #send(text: string, values: readonly SqlValue[]): Promise<StatementResult> {
    const [beginSql, wasInTransaction] = [this.#beginSql, this.#inTransaction]
    this.#inTransaction = text === 'BEGIN' || (wasInTransaction && text !== 'COMMIT' && text !== 'ROLLBACK')
    if (text === 'BEGIN') return this.#begin()
    if (beginSql === undefined || wasInTransaction) return this.#wire.send(text, values, wasInTransaction)
    return this.#sendInTransaction(beginSql, text, values)
  }

  /**
   * Sends BEGIN in a message of its own. Pgpool-II 4.3.5 passes a longer message only to the primary, but COMMIT to a
   * standby too, which then warns. Overrides still share the message, because every statement would pay for another.
   */
  async #begin(): Promise<StatementResult> {
    await this.#wire.sendScript(this.#beginSql ?? 'BEGIN')
    if (this.#beginSql === undefined && !this.#isDirect)
      await this.#wire.sendScript(`SET LOCAL ${IDLE_TIMEOUT_ASSIGNMENT}`)
    return EMPTY_RESULT
  }

  async #sendInTransaction(
    beginSql: string,
    text: string,
    values: readonly SqlValue[],
  ): Promise<StatementResult> {
    try {
      await this.#wire.sendScript(beginSql)
      const result = await this.#wire.send(text, values, true)
      await this.#wire.send('COMMIT', [], true)
      return result
    } catch (error) {
      // Ignore a failed ROLLBACK. It means that the connection is broken, which the original error explains.
      await this.#wire.send('ROLLBACK', [], true).catch(() => undefined)
      throw error
    }
  }
}

function buildSetStatements(command: string, assignments: readonly string[]): string {
  return assignments.map((assignment) => `${command} ${assignment}`).join('; ')
}
