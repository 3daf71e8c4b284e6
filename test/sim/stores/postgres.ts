/**
 * Puts a real PostgreSQL server on the simulated network, for the pg client. Virtual time stands still while the server
 * executes a statement.
 *
 * No statement waits for a row lock on the real server, because waiters that wake together would race. It fails at once
 * instead, unseen by the client, and is repeated whenever a transaction ends. The server's timeouts run on virtual time.
 */
import { startPostgres } from '../../support/databases/postgres.ts'
import { USER } from '../../support/databases/access.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import type { Connection, Listener, Receiver } from '../core/network.ts'
import type { SimProcess } from '../core/process.ts'
import type { Simulation } from '../core/simulation.ts'
import { Backend, type SpareBackends } from './postgres-backend.ts'
import {
  encodeMessages,
  errorResponse,
  isReady,
  messageSplitter,
  parseBind,
  query,
  type Message,
} from './postgres-protocol.ts'

const CANCEL_REQUEST = '\x04\xd2\x16\x2e'
/** The settings that are renamed, so that the real server ignores them. */
const TIMEOUTS = ['lock_timeout', 'statement_timeout', 'idle_in_transaction_session_timeout']
const TIMEOUT_PATTERN = new RegExp(`\\b(${TIMEOUTS.join('|')})\\b`, 'g')
const SYNC: Message = { type: 'S', body: '' }
const LOCK_TIMEOUT = errorResponse('ERROR', '55P03', 'canceling statement due to lock timeout')
const STATEMENT_TIMEOUT = errorResponse('ERROR', '57014', 'canceling statement due to statement timeout')
const CANCELLED = errorResponse('ERROR', '57014', 'canceling statement due to user request')
const IDLE_TIMEOUT = errorResponse(
  'FATAL',
  '25P03',
  'terminating connection due to idle-in-transaction timeout',
)

/** The clock is a sequence, because every transaction sees its latest value. The half millisecond survives rounding. */
const CREATE_CLOCK = `SET client_min_messages = error; CREATE SCHEMA IF NOT EXISTS sim; CREATE SEQUENCE IF NOT EXISTS sim.now_ms;
  CREATE OR REPLACE FUNCTION sim.now() RETURNS timestamptz LANGUAGE sql
    AS $$ SELECT to_timestamp((pg_sequence_last_value('sim.now_ms') + 0.5) / 1000) $$`

/** Starts a server for {@link SimulatedPostgres}. */
export function startPostgresForSimulation(): Promise<DatabaseServer> {
  // A backend never forgets a custom setting, so new and reused ones look alike only if all have them from the start.
  const virtualTimeouts = Object.fromEntries(TIMEOUTS.map((name) => [`sim.${name}`, 0]))
  // Password checks would use Node's thread pool, and autovacuum takes locks at times of its own choosing.
  const settings = { ...virtualTimeouts, lock_timeout: 1, autovacuum: 'off' }
  return startPostgres({ fast: true, trust: true, settings })
}

function withVirtualTime(message: Message): Message {
  if (message.type !== 'P' && message.type !== 'Q') return message
  const body = message.body.replaceAll('clock_timestamp()', 'sim.now()').replace(TIMEOUT_PATTERN, 'sim.$&')
  return { ...message, body }
}

/** The messages that a client sends before it waits for a reply. */
interface Statement {
  messages: readonly Message[]
  readonly sql: string
  readonly parameters: readonly string[]
  /** The replies that repeating the statement would not produce again. */
  readonly earlierReplies: Message[]
}

/** A simulated connection and the real one that carries its statements. */
class Session {
  readonly connection: Connection
  readonly backend: Backend
  /** The statements without a reply. Only a wait for a row lock leaves any here. */
  readonly statements: Statement[] = []
  /** The process id and secret with which a client cancels a statement. */
  cancelKey: string | undefined
  inTransaction = false
  listens = false
  isDisconnected = false
  cancelTimeout: (() => void) | undefined
  readonly timeoutsMs = { statement: Infinity, idle_in_transaction_session: Infinity }
  readonly #preparedSql = new Map<string, string>()
  readonly #messages: Message[] = []

  constructor(connection: Connection, backend: Backend) {
    this.connection = connection
    this.backend = backend
  }

  /** Adds a message, and returns the statement if it is now complete. */
  receive(message: Message): Statement | undefined {
    this.#messages.push(message)
    if (!['', 'Q', 'S'].includes(message.type)) return undefined
    const messages = this.#messages.splice(0)
    let [sql, parameters] = [message.type === 'Q' ? message.body.slice(0, -1) : '', [] as string[]]
    for (const part of messages) {
      if (part.type === 'P') this.#preparedSql.set(...(part.body.split('\0', 2) as [string, string]))
      if (part.type !== 'B') continue
      const bind = parseBind(part)
      sql = this.#preparedSql.get(bind.statement) ?? ''
      parameters = bind.parameters
    }
    for (const [, name, ms] of sql.matchAll(/\b(statement|idle_in_transaction_session)_timeout = (\d+)/g))
      this.timeoutsMs[name as keyof Session['timeoutsMs']] = Number(ms) || Infinity
    this.listens ||= sql.startsWith('LISTEN')
    return { messages: messages.map(withVirtualTime), sql, parameters, earlierReplies: [] }
  }

  send(messages: readonly Message[]): Promise<Message[]> {
    return this.backend.send(messages)
  }

  /** Runs a statement and returns its replies, or returns undefined if it would wait for a row lock. */
  async tryRun(statement: Statement): Promise<Message[] | undefined> {
    const needsSavepoint = this.inTransaction && !/^(SET|COMMIT|ROLLBACK)\b/i.test(statement.sql)
    if (needsSavepoint) await this.send([query('SAVEPOINT sim')])
    const replies = await this.send(statement.messages)
    if (!replies.some(({ type, body }) => type === 'E' && body.includes('\0C55P03\0')))
      return [...statement.earlierReplies, ...replies]
    if (needsSavepoint) await this.send([query('ROLLBACK TO sim')])
    // A named statement stays prepared, and cannot be prepared again.
    const [first, ...rest] = statement.messages
    if (first?.type === 'P' && !first.body.startsWith('\0') && replies[0]?.type === '1') {
      statement.messages = rest
      statement.earlierReplies.push(replies[0])
    }
    return undefined
  }
}

export class SimulatedPostgres implements Listener {
  /** Pause it to stop the server, as SIGSTOP would. */
  readonly process: SimProcess
  /** Decides whether a notification to this client is lost. */
  losesMessage: (client: SimProcess) => boolean = () => false
  /** Observes each statement when it reaches the server. */
  onCommand: ((client: SimProcess, command: readonly string[]) => void) | undefined
  /** How many statements have waited for a row lock. */
  blockedCount = 0
  readonly #simulation: Simulation
  readonly #openBackend: () => Backend
  readonly #sessions = new Set<Session>()
  /** The sessions that wait for a row lock, in order of arrival. */
  readonly #blocked = new Set<Session>()
  #admin: Backend | undefined
  #loginCount = 0
  #clockMs = 0

  /** Serves a server from {@link startPostgresForSimulation} on the same port of the simulated network. */
  constructor(simulation: Simulation, port: number, spares?: SpareBackends) {
    this.#simulation = simulation
    this.#openBackend = () => new Backend(port, spares)
    this.process = simulation.spawn('postgres')
    simulation.network.listeners.set(port, this)
    simulation.defer(() =>
      Promise.all([this.#admin?.close(), ...[...this.#sessions].map(({ backend }) => backend.close())]),
    )
  }

  /** How many statements are waiting for a row lock. */
  get waitingCount(): number {
    return this.#blocked.size
  }

  accept(connection: Connection): Receiver {
    const split = messageSplitter()
    let session: Session | undefined
    return {
      onData: async (bytes) => {
        for (const message of split(bytes)) {
          if (message.type === '' && message.body.startsWith(CANCEL_REQUEST)) {
            connection.replies.close()
            await this.#cancel(message.body.slice(CANCEL_REQUEST.length))
            continue
          }
          if (session === undefined)
            this.#sessions.add((session = new Session(connection, this.#openBackend())))
          await this.#receive(session, message)
        }
      },
      onClose: () => (session === undefined ? connection.replies.close() : this.#disconnect(session)),
    }
  }

  async #receive(session: Session, message: Message): Promise<void> {
    if (message.type === 'X') return this.#disconnect(session)
    const statement = session.receive(message)
    if (statement === undefined || !this.#sessions.has(session)) return
    if (statement.sql !== '')
      this.onCommand?.(session.connection.client, [statement.sql, ...statement.parameters])
    session.statements.push(statement)
    if (!this.#blocked.has(session)) await this.#runStatements(session)
  }

  async #runStatements(session: Session): Promise<void> {
    const [statement] = session.statements
    if (statement === undefined) return
    await this.#setClock()
    const replies = await session.tryRun(statement)
    if (replies !== undefined) await this.#finish(session, replies)
    else if (!this.#blocked.has(session)) this.#block(session, statement)
  }

  #block(session: Session, { sql, parameters }: Statement): void {
    this.blockedCount += 1
    this.#blocked.add(session)
    const [, parameterNumber, literal] = /set_config\('lock_timeout', (?:\$(\d+)|'(\d+)')/.exec(sql) ?? []
    const lockTimeoutMs = Number(literal ?? parameters[Number(parameterNumber) - 1] ?? Infinity)
    const timeoutMs = Math.min(lockTimeoutMs, session.timeoutsMs.statement)
    this.#setTimeout(session, timeoutMs, () =>
      this.#fail(session, timeoutMs === lockTimeoutMs ? LOCK_TIMEOUT : STATEMENT_TIMEOUT),
    )
  }

  async #cancel(cancelKey: string): Promise<void> {
    const session = [...this.#blocked].find((blocked) => blocked.cancelKey === cancelKey)
    if (session !== undefined) await this.#fail(session, CANCELLED)
  }

  /** Ends a waiting statement with an error. A real error aborts the transaction, as the simulated one must. */
  async #fail(session: Session, error: Message): Promise<void> {
    const ready = (await session.send([query('SELECT 1 / 0')])).filter(isReady)
    await this.#finish(session, [...(session.statements[0]?.earlierReplies ?? []), error, ...ready])
  }

  async #finish(session: Session, replies: readonly Message[]): Promise<void> {
    const { sql } = session.statements.shift() as Statement
    const wasInTransaction = session.inTransaction
    this.#blocked.delete(session)
    session.inTransaction = replies.at(-1)?.body === 'T'
    this.#deliver(
      session,
      replies.map((reply) => (reply.type === 'K' ? this.#issueCancelKey(session, reply) : reply)),
    )
    const isIdle = replies.at(-1)?.body === 'I'
    this.#setTimeout(session, isIdle ? Infinity : session.timeoutsMs.idle_in_transaction_session, () => {
      this.#deliver(session, [IDLE_TIMEOUT])
      return this.#close(session)
    })
    if (isIdle && /pg_notify|^NOTIFY|^COMMIT/i.test(sql)) await this.#deliverNotifications()
    if (wasInTransaction && !session.inTransaction) await this.#retryBlocked()
    await (session.isDisconnected || session.backend.isClosed
      ? this.#close(session)
      : this.#runStatements(session))
  }

  /** Replaces the backend's secret, so that a late cancel request cannot hit the next session that uses the backend. */
  #issueCancelKey(session: Session, { type, body }: Message): Message {
    session.cancelKey = body.slice(0, 4) + (++this.#loginCount).toString(36).padStart(4)
    return { type, body: session.cancelKey }
  }

  async #retryBlocked(): Promise<void> {
    for (const session of this.#blocked) await this.#runStatements(session)
  }

  /** A commit signals the listeners before it returns, so they report their notifications before the next reply. */
  async #deliverNotifications(): Promise<void> {
    for (const session of this.#sessions)
      if (session.listens)
        this.#deliver(
          session,
          (await session.send([SYNC])).filter((reply) => !isReady(reply)),
        )
  }

  #deliver({ connection }: Session, replies: readonly Message[]): void {
    connection.reply(
      encodeMessages(replies.filter(({ type }) => type !== 'A' || !this.losesMessage(connection.client))),
    )
  }

  /** PostgreSQL does not notice a closed connection while its statement waits, so that statement can still run. */
  async #disconnect(session: Session): Promise<void> {
    session.isDisconnected = true
    if (!this.#blocked.has(session)) await this.#close(session)
  }

  async #close(session: Session): Promise<void> {
    if (!this.#sessions.delete(session)) return
    session.cancelTimeout?.()
    session.connection.replies.close()
    await session.backend.close()
    if (session.inTransaction) await this.#retryBlocked()
  }

  #setTimeout(session: Session, ms: number, onTimeout: () => Promise<void>): void {
    session.cancelTimeout?.()
    session.cancelTimeout = ms === Infinity ? undefined : this.process.after(ms, onTimeout)
  }

  async #setClock(): Promise<void> {
    if (this.#clockMs === this.#simulation.wallMs) return
    this.#clockMs = this.#simulation.wallMs
    if (this.#admin === undefined) {
      this.#admin = this.#openBackend()
      const startup = { type: '', body: `\0\x03\0\0user\0${USER}\0database\0postgres\0\0` }
      for (const message of [startup, query(CREATE_CLOCK)]) await this.#admin.send([message])
    }
    await this.#admin.send([query(`SELECT setval('sim.now_ms', ${this.#clockMs})`)])
  }
}
