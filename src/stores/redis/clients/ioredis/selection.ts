import { systemClock } from '../../../../util/clock.ts'
import { AdapterError } from '../adapter.ts'
import { replyCode, toAdapterError } from '../errors.ts'
import type { IoredisClient } from './client.ts'
import { forEveryNode } from './node-losses.ts'

/** How long a refusal stands before SELECT is tried again. An ACL can be changed at any time. */
const REFUSAL_TTL_MS = 1_000

/** The server's answer to SELECT on one connection. */
interface Answer {
  readonly database: number
  readonly epoch: number | undefined
  readonly refusal: AdapterError | undefined
  readonly expiresAtMs: number
}

/** Returns the database in which the client believes itself to be. */
export function databaseOf({ isCluster, condition, options }: IoredisClient): number {
  // ioredis accepts a string, and selects nothing for NaN.
  const database: unknown = isCluster === true ? options.redisOptions?.db : (condition?.select ?? options.db)
  return Number(database) || 0
}

/**
 * Confirms that a client is in its database. If the server refuses the SELECT of its handshake, ioredis carries on in
 * database 0, where it would be granted locks that others hold. The only sign is an `error` event, which may be long
 * past. So SELECT is sent once more on each connection.
 */
export class Selection {
  readonly #client: IoredisClient
  #answer: Answer | undefined
  #pendingAnswer: Promise<void> | undefined

  constructor(client: IoredisClient) {
    this.#client = client
    // ioredis resends unanswered commands as soon as it is ready, so the answer must be known by then.
    const selectEarly = (connection: IoredisClient): void => {
      connection.on('connect', () => void this.#select(connection, true))
    }
    if (client.isCluster === true) forEveryNode(client, selectEarly)
    else selectEarly(client)
  }

  /** `waiting` means that {@link confirm} must be called. */
  get readiness(): 'ready' | 'waiting' | 'wrong-database' {
    const answer = this.#currentAnswer
    if (answer === undefined) return 'waiting'
    if (answer.refusal === undefined) return 'ready'
    return systemClock.now() < answer.expiresAtMs ? 'wrong-database' : 'waiting'
  }

  /** Set if the current connection is known to be in another database. */
  get refusal(): AdapterError | undefined {
    return this.#currentAnswer?.refusal
  }

  /** Resolves once the server has answered SELECT, or the connection has broken. */
  confirm(): Promise<void> {
    return (this.#pendingAnswer ??= this.#select(this.#client, false).finally(() => {
      this.#pendingAnswer = undefined
    }))
  }

  get #currentAnswer(): Answer | undefined {
    const answer = this.#answer
    const isCurrent = answer?.epoch === this.#epoch && answer?.database === databaseOf(this.#client)
    return isCurrent ? answer : undefined
  }

  /** A cluster's nodes share one answer, because they share their users and databases. */
  get #epoch(): number | undefined {
    return this.#client.isCluster === true ? undefined : this.#client.connectionEpoch
  }

  async #select(connection: IoredisClient, isConnecting: boolean): Promise<void> {
    const database = databaseOf(this.#client)
    if (database === 0) return
    const epoch = this.#epoch
    const { stream } = connection
    try {
      await connection.call('select', String(database))
      this.#answer = { database, epoch, refusal: undefined, expiresAtMs: Infinity }
    } catch (error) {
      const code = replyCode(error)
      // Another connection will do better, and the commands that are due to be resent wait for it.
      if (isConnecting && code === 'BUSY') stream?.destroy?.()
      if (isConnecting && code === undefined) return
      // During the handshake, the login may not have been accepted yet.
      const expiresAtMs = isConnecting ? -Infinity : systemClock.now() + REFUSAL_TTL_MS
      if (code !== undefined || connection.status === 'ready')
        this.#answer = { database, epoch, refusal: refusalOf(database, error), expiresAtMs }
    }
  }
}

const selections = new WeakMap<IoredisClient, Selection>()

/** Returns the client's selection, which all instances share, or undefined if it uses database 0. */
export function selectionOf(client: IoredisClient): Selection | undefined {
  if (databaseOf(client) === 0) return undefined
  let selection = selections.get(client)
  if (selection === undefined) selections.set(client, (selection = new Selection(client)))
  return selection
}

function refusalOf(database: number, error: unknown): AdapterError {
  const { message, kind } = toAdapterError({ error, sameConnection: true, cluster: false })
  const what = `The client could not select database ${String(database)}, so its locks would be in another (${message})`
  return kind === 'refused'
    ? new AdapterError(
        `${what}. Grant the user +select, or give all programs a database that the server has`,
        {
          kind,
          outcome: 'not-applied',
          cause: error,
        },
      )
    : new AdapterError(what, { kind: 'unavailable', outcome: 'not-applied', cause: error })
}
