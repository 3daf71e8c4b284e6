import { randomUUID } from 'node:crypto'
import { isError } from '../../../util/is-error.js'
import type { LinkErrors, LinkHandlers, SubscriberLink } from '../../messages/subscriber.js'
import { within } from '../../../within.js'
import type { SqlConnection, SqlDriver } from '../connections/port.js'

/** Sends a message over another connection than that which listens. */
export type Tell = (channel: string) => Promise<unknown>

/** A message to oneself is back within this time, or never. */
export const PROOF_MS = 1_000

/** A pooler has taken the LISTEN, and messages go to whoever has that connection next. */
class DeafError extends Error {
  override readonly name: string = 'DeafError'
}

/** What goes wrong on such links. */
export const LINK_ERRORS: LinkErrors = {
  refused: (error) => error instanceof DeafError,
  told: (error) => (isError(error) ? error : new Error(String(error))),
  closed: () => new Error('The listener is closed'),
}

/** One connection that only listens. */
export class PostgresLink implements SubscriberLink {
  readonly ready: Promise<unknown>
  readonly #handlers: LinkHandlers
  readonly #tell: Tell
  readonly #probe = `hf_${randomUUID().replaceAll('-', '')}`
  #connection: SqlConnection | undefined
  /** The newest statement: pg wants them one after the other. */
  #last: Promise<unknown> = Promise.resolve()
  #heard: (() => void) | undefined
  #hears: Promise<boolean> | undefined
  #closed = false

  constructor(driver: SqlDriver, handlers: LinkHandlers, tell: Tell) {
    this.#handlers = handlers
    this.#tell = tell
    this.ready = this.#open(driver)
  }

  async subscribe(channel: string): Promise<void> {
    await this.#run(`LISTEN ${channel}`)
    this.#hears ??= this.#prove()
    if (await this.#hears) return
    throw new DeafError('No message comes back over this connection: a pooler may stand in between')
  }

  unsubscribe(channel: string): Promise<unknown> {
    return this.#run(`UNLISTEN ${channel}`)
  }

  async ping(): Promise<void> {
    if (!(await this.#prove())) throw new DeafError('No message comes back')
  }

  close(): void {
    this.#closed = true
    this.#connection?.destroy()
  }

  async #open(driver: SqlDriver): Promise<void> {
    const connection = await driver.connect()
    this.#connection = connection
    if (this.#closed) connection.destroy()
    connection.onMessage?.((channel, payload) => {
      if (channel === this.#probe) this.#heard?.()
      else this.#handlers.onMessage(channel, payload)
    })
    connection.onClosed(() => {
      this.#handlers.onDrop(new Error('The connection for messages was closed'))
    })
  }

  async #prove(): Promise<boolean> {
    const heard = new Promise<void>((resolve) => {
      this.#heard = resolve
    })
    await this.#run(`LISTEN ${this.#probe}`)
    // Over this connection a pooler might hand it to the same process of the server, which would answer with the message.
    await this.#tell(this.#probe)
    return within(PROOF_MS, heard, false).then(
      () => true,
      () => false,
    )
  }

  #run(text: string): Promise<unknown> {
    const connection = this.#connection
    if (connection === undefined) return Promise.reject(new Error('The connection for messages is not open'))
    const answer = this.#last.then(() => connection.run(text, []))
    this.#last = answer.catch(() => undefined)
    return answer
  }
}
