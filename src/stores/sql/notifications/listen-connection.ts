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
import { SerialQueue } from '../../../util/defer.js'

/** Sends a test notification to a channel, over a connection other than the listening one. */
export type SendProbe = (channel: string) => Promise<unknown>

/** A test notification that has not arrived within this time counts as lost. */
export const PROBE_TIMEOUT_MS = 1_000

/**
 * LISTEN succeeded but notifications do not arrive, typically because a pooler gave the server connection to another
 * client.
 */
class NoNotificationsError extends Error {
  override readonly name: string = 'NoNotificationsError'
}

/** Classifies and creates the errors of a LISTEN connection for the shared subscriber. */
export const LISTEN_ERRORS: SubscriberErrors = {
  isRefusal: (error) => error instanceof NoNotificationsError,
  wrap: (error) => (isError(error) ? error : new Error(String(error))),
  closed: () => new Error('The LISTEN connection is closed'),
}

/** How long a replacement connection may take to subscribe to one channel. */
const LISTEN_TIMEOUT_MS = 3_000

/**
 * A connection used only for LISTEN. At the end of its lifetime it is replaced, with an overlap so that no
 * notification is lost.
 */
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
  /** pg expects one statement at a time. */
  readonly #statements = new SerialQueue()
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
      'A test notification did not arrive on the LISTEN connection, which may go through a transaction pooler',
    )
  }

  unsubscribe(channel: string): Promise<unknown> {
    this.#channels.delete(channel)
    return this.#run(`UNLISTEN ${channel}`)
  }

  async ping(): Promise<void> {
    if (!(await this.#probeDelivery()))
      throw new NoNotificationsError('A test notification did not arrive on the LISTEN connection')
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
        this.#handlers.onDrop(new Error('The LISTEN connection was closed'))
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
    // Sent over another connection: on this one, a pooler might pick the same server process, and the test would pass
    // falsely.
    await this.#sendProbe(this.#probeChannel)
    return withTimeout(PROBE_TIMEOUT_MS, received, false).then(
      () => true,
      () => false,
    )
  }

  #run(text: string): Promise<unknown> {
    const connection = this.#connection
    if (connection === undefined) return Promise.reject(new Error('The LISTEN connection is not open'))
    return this.#statements.run(() => connection.run(text, []))
  }
}
