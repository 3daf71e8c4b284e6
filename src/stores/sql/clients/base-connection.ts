import { withTimeout } from '../../../util/timeouts.js'
import type { SqlAnswer, SqlConnection, SqlValue } from '../connections/driver.js'

/** What an adapter does with the connection of its library. */
export interface RawConnection {
  send(text: string, values: readonly SqlValue[]): Promise<SqlAnswer>
  /** Says goodbye, when nothing is under way. */
  quit(): Promise<unknown>
  /** Asks the server to cancel the running statement, which would otherwise outlive the connection. */
  cancel?(): Promise<unknown>
  /** Destroys the connection, even during its handshake, and that of a cancel request. */
  cut(): void
  /** Whether the link keeps the process alive. */
  keepAlive(on: boolean): void
}

/** How long a goodbye or a cancel request may take. */
export const GOODBYE_MS = 1_000

/** The server gives up a statement this much later than the client. */
export const SERVER_MARGIN_MS = 1_000

/** The largest time limit that every server accepts. */
const MAX_SERVER_LIMIT_MS = 2 ** 31 - 1

/** The server's time limit for a statement whose reply the client awaits for `limitMs`. */
export function serverLimitMs(limitMs: number): number {
  return Math.min(Math.ceil(limitMs) + SERVER_MARGIN_MS, MAX_SERVER_LIMIT_MS)
}

/** The arguments of `SqlDriver.connect`. */
export interface Opening {
  readonly limitMs: number
  readonly signal: AbortSignal | undefined
}

/** What the connections of all libraries have in common. */
export class OwnConnection implements SqlConnection {
  readonly #line: RawConnection
  readonly #pending = new Set<(error: unknown) => void>()
  readonly #listeners: (() => void)[] = []
  #closed = false
  #cancelling = false
  /** Answers come in the order of the statements. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(line: RawConnection) {
    this.#line = line
  }

  run(text: string, values: readonly SqlValue[]): Promise<SqlAnswer> {
    if (this.#closed) return Promise.reject(new Error('The connection is closed'))
    const answer = new Promise<SqlAnswer>((resolve, reject) => {
      this.#pending.add(reject)
      this.#line.keepAlive(true)
      this.#line
        .send(text, values)
        .finally(() => {
          this.#pending.delete(reject)
          if (this.#pending.size === 0) this.#line.keepAlive(false)
        })
        .then(resolve, reject)
    })
    this.#last = answer
    return answer
  }

  onClosed(listener: () => void): void {
    if (this.#closed) listener()
    else this.#listeners.push(listener)
  }

  /** For the adapter: the link is over. Not every library tells those who wait for an answer. */
  over(error: unknown = new Error('The connection was closed')): void {
    if (this.#closed) return
    this.#closed = true
    for (const reject of this.#pending) reject(error)
    for (const listener of this.#listeners) listener()
  }

  async end(): Promise<void> {
    await this.#last.catch(() => undefined)
    // Whoever waits for this may have nothing else that keeps the process alive.
    if (!this.#closed) await withTimeout(GOODBYE_MS, this.#line.quit(), true).catch(() => undefined)
    this.destroy()
  }

  destroy(): void {
    // A second call must not cut the cancel request short.
    if (this.#cancelling) return
    const cancelled = this.#pending.size > 0 && !this.#closed ? this.#line.cancel?.() : undefined
    this.#cancelling = cancelled !== undefined
    this.over()
    if (cancelled === undefined) this.#line.cut()
    else void this.#cutAfter(cancelled)
  }

  /** A pooler knows whose statement is to be cancelled only while the link is there. */
  async #cutAfter(cancelled: Promise<unknown>): Promise<void> {
    await withTimeout(GOODBYE_MS, cancelled, false).catch(() => undefined)
    this.#line.cut()
  }

  /** For the adapter: awaits the handshake, and destroys the connection if that fails, times out or is aborted. */
  async opened(handshake: Promise<unknown>, { limitMs, signal }: Opening): Promise<this> {
    let abort = (): void => undefined
    const aborted = new Promise<never>((_resolve, reject) => {
      abort = () => reject(new Error('The connection is no longer needed'))
    })
    if (signal?.aborted) abort()
    signal?.addEventListener('abort', abort)
    try {
      await withTimeout(limitMs, Promise.race([handshake, aborted]), false)
      if (this.#pending.size === 0) this.#line.keepAlive(false)
      return this
    } catch (error) {
      this.destroy()
      throw error
    } finally {
      signal?.removeEventListener('abort', abort)
    }
  }
}
