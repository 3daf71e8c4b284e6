import { randomUUID } from 'node:crypto'
import { systemClock, type Timer } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import type {
  SubscriberErrors,
  SubscriberConnectionHandlers,
  SubscriberConnection,
} from '../../../engine/subscriptions/subscriber.js'
import { withTimeout } from '../../../util/timeouts.js'
import {
  connectionLifetimeMs,
  REPLACE_RETRY_MS,
  type SqlConnection,
  type SqlDriver,
} from '../connections/driver.js'

/** Sends a message over another connection than that which listens. */
export type SendProbe = (channel: string) => Promise<unknown>

/** A message to oneself is back within this time, or never. */
export const PROBE_TIMEOUT_MS = 1_000

/** A pooler has taken the LISTEN, and messages go to whoever has that connection next. */
class NoNotificationsError extends Error {
  override readonly name: string = 'DeafError'
}

/** What goes wrong on such links. */
export const LISTEN_ERRORS: SubscriberErrors = {
  isRefusal: (error) => error instanceof NoNotificationsError,
  wrap: (error) => (isError(error) ? error : new Error(String(error))),
  closed: () => new Error('The listener is closed'),
}

/** How long a successor may take to subscribe to one channel. */
const LISTEN_TIMEOUT_MS = 3_000

/** A connection that only listens. At the end of its lifetime a successor takes over, without a gap. */
export class ListenConnection implements SubscriberConnection {
  readonly ready: Promise<unknown>
  readonly #driver: SqlDriver
  readonly #handlers: SubscriberConnectionHandlers
  readonly #sendProbe: SendProbe
  readonly #probeChannel = `hf_${randomUUID().replaceAll('-', '')}`
  readonly #channels = new Set<string>()
  /** The current connection, and during a replacement its successor or predecessor. */
  readonly #connections = new Set<SqlConnection>()
  readonly #closing = new AbortController()
  #connection: SqlConnection | undefined
  #expiry: Timer | undefined
  /** The newest statement: pg wants them one after the other. */
  #last: Promise<unknown> = Promise.resolve()
  #onProbe: (() => void) | undefined
  #probeResult: Promise<boolean> | undefined

  constructor(driver: SqlDriver, handlers: SubscriberConnectionHandlers, sendProbe: SendProbe) {
    this.#driver = driver
    this.#handlers = handlers
    this.#sendProbe = sendProbe
    this.ready = this.#open().then((connection) => this.#adopt(connection))
  }

  async subscribe(channel: string): Promise<void> {
    await this.#listen(channel)
    this.#probeResult ??= this.#probeDelivery()
    if (await this.#probeResult) return
    throw new NoNotificationsError(
      'No message comes back over this connection: a pooler may stand in between',
    )
  }

  unsubscribe(channel: string): Promise<unknown> {
    this.#channels.delete(channel)
    return this.#run(`UNLISTEN ${channel}`)
  }

  async ping(): Promise<void> {
    if (!(await this.#probeDelivery())) throw new NoNotificationsError('No message comes back')
  }

  close(): void {
    this.#closing.abort()
    this.#expiry?.cancel()
    for (const connection of this.#connections) connection.destroy()
  }

  async #open(): Promise<SqlConnection> {
    const { signal } = this.#closing
    const connection = await this.#driver.connect(undefined, signal)
    this.#connections.add(connection)
    if (signal.aborted) connection.destroy()
    connection.onNotification?.((channel, payload) => {
      if (channel === this.#probeChannel) this.#onProbe?.()
      else this.#handlers.onMessage(channel, payload)
    })
    connection.onClosed(() => this.#connections.delete(connection))
    return connection
  }

  #adopt(connection: SqlConnection): void {
    this.#connection = connection
    this.#replaceIn(connectionLifetimeMs(this.#driver))
    connection.onClosed(() => {
      if (this.#connection === connection)
        this.#handlers.onDrop(new Error('The connection for messages was closed'))
    })
  }

  #replaceIn(ms: number): void {
    if (!this.#closing.signal.aborted)
      this.#expiry = systemClock.setTimer(() => void this.#replace(), ms, false)
  }

  /** If the successor fails, as on a full server, the current connection stays. */
  async #replace(): Promise<void> {
    const previous = this.#connection
    let next: SqlConnection | undefined
    try {
      next = await this.#open()
      // The iteration also visits channels that are added meanwhile.
      for (const channel of this.#channels)
        await withTimeout(LISTEN_TIMEOUT_MS, next.run(`LISTEN ${channel}`, []), false)
      this.#adopt(next)
      // Notifications from before the successor's LISTEN may still be on their way.
      systemClock.setTimer(() => void previous?.end(), PROBE_TIMEOUT_MS, false)
    } catch {
      next?.destroy()
      this.#replaceIn(REPLACE_RETRY_MS)
    }
  }

  #listen(channel: string): Promise<unknown> {
    this.#channels.add(channel)
    return this.#run(`LISTEN ${channel}`)
  }

  async #probeDelivery(): Promise<boolean> {
    const received = new Promise<void>((resolve) => {
      this.#onProbe = resolve
    })
    await this.#listen(this.#probeChannel)
    // Over this connection a pooler might hand it to the same process of the server, which would answer with the message.
    await this.#sendProbe(this.#probeChannel)
    return withTimeout(PROBE_TIMEOUT_MS, received, false).then(
      () => true,
      () => false,
    )
  }

  #run(text: string): Promise<unknown> {
    const connection = this.#connection
    if (connection === undefined) return Promise.reject(new Error('The connection for messages is not open'))
    const result = this.#last.then(() => connection.run(text, []))
    this.#last = result.catch(() => undefined)
    return result
  }
}
