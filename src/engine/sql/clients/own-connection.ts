import { within } from '../../../within.js'
import type { SqlAnswer, SqlConnection, SqlValue } from '../connections/port.js'

/** What an adapter does with the connection of its library. */
export interface RawConnection {
  send(text: string, values: readonly SqlValue[]): Promise<SqlAnswer>
  /** Says goodbye, when nothing is under way. */
  quit(): Promise<unknown>
  /** Asks the server to give up what is under way, where it would not notice by itself that nobody is there any more. */
  cancel?(): Promise<unknown>
  /** Cuts the link, also one that is only being made. */
  cut(): void
  /** Whether the link keeps the process alive. */
  keepAlive(on: boolean): void
}

/** A server that does not hear us any more is not waited for. */
const GOODBYE_MS = 1_000

/** What the connections of all libraries have in common. */
export class OwnConnection implements SqlConnection {
  readonly #line: RawConnection
  readonly #pending = new Set<(error: unknown) => void>()
  readonly #listeners: (() => void)[] = []
  #closed = false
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
    if (!this.#closed) await within(GOODBYE_MS, this.#line.quit(), true).catch(() => undefined)
    this.destroy()
  }

  destroy(): void {
    const cancelled = this.#pending.size > 0 && !this.#closed ? this.#line.cancel?.() : undefined
    this.over()
    if (cancelled === undefined) this.#line.cut()
    else void this.#cutAfter(cancelled)
  }

  /** A pooler knows whose statement is to be cancelled only while the link is there. */
  async #cutAfter(cancelled: Promise<unknown>): Promise<void> {
    await within(GOODBYE_MS, cancelled, false).catch(() => undefined)
    this.#line.cut()
  }

  /** For the adapter: cuts a link that is not there in time, or not as it should be. */
  async opened(limitMs: number, opening: Promise<unknown>): Promise<this> {
    try {
      await within(limitMs, opening, false)
      if (this.#pending.size === 0) this.#line.keepAlive(false)
      return this
    } catch (error) {
      this.destroy()
      throw error
    }
  }
}
