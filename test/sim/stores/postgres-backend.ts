/** The real connection behind a simulated PostgreSQL session. */
import { encodeMessages, isReady, messageSplitter, query, type Message } from './postgres-protocol.ts'
import { RealSocket } from './real-socket.ts'

interface Login {
  /** The client's first message, which has its user, database and settings. */
  readonly startup: Buffer
  readonly greeting: readonly Message[]
  readonly socket: RealSocket<Message>
}

/**
 * The connections to one server that no session uses. Reusing them saves a process start for each session. They miss
 * later changes to the server's defaults, so a test that makes any must not reuse them.
 */
export type SpareBackends = Login[]

export class Backend {
  readonly #port: number
  readonly #spares: SpareBackends | undefined
  #login: Login | undefined

  constructor(port: number, spares: SpareBackends | undefined) {
    this.#port = port
    this.#spares = spares
  }

  get isClosed(): boolean {
    return this.#login?.socket.isClosed === true
  }

  /** Returns the replies up to ReadyForQuery. The first call must send the startup message. */
  async send(messages: readonly Message[]): Promise<Message[]> {
    if (this.#login !== undefined) return this.#login.socket.exchange(encodeMessages(messages), isReady)
    this.#login = await this.#logIn(messages)
    return [...this.#login.greeting]
  }

  /** Resolves once the server has dropped the session's state. */
  async close(): Promise<void> {
    if (this.#login === undefined) return
    if (this.#spares === undefined || this.isClosed) return this.#login.socket.close()
    for (const sql of ['ROLLBACK', 'DISCARD ALL']) await this.send([query(sql)])
    this.#spares.push(this.#login)
  }

  async #logIn(messages: readonly Message[]): Promise<Login> {
    const startup = encodeMessages(messages)
    const spare = this.#spares?.find((login) => login.startup.equals(startup) && !login.socket.isClosed)
    if (spare !== undefined) {
      this.#spares?.splice(this.#spares.indexOf(spare), 1)
      return spare
    }
    const socket = new RealSocket(this.#port, messageSplitter())
    return {
      startup,
      greeting: await socket.exchange(startup, isReady),
      socket,
    }
  }
}
