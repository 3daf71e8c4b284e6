import type { FSWatcher } from 'node:fs'
import type {
  SubscriberConnection,
  SubscriberConnectionHandlers,
} from '../../../engine/subscriptions/subscriber.ts'
import { systemClock, type Timer } from '../../../util/clock.ts'
import type { SqliteConnection } from './connection.ts'
import { LAST_MESSAGE, MESSAGES_AFTER } from './dialect.ts'
import { watchSignals } from './wake-file.ts'

/** How often messages are read without a signal, which is lost if its sender dies just after the commit. */
const POLL_MS = 1_000

/** Reads the table of messages whenever another connection signals that it has added some. */
export class SqliteSubscriber implements SubscriberConnection {
  readonly ready: Promise<void>
  readonly #handlers: SubscriberConnectionHandlers
  readonly #channels = new Set<string>()
  #connection: SqliteConnection | undefined
  #watcher: FSWatcher | undefined
  #pollTimer: Timer | undefined
  #lastId = 0
  #isClosed = false

  constructor(connecting: Promise<SqliteConnection>, handlers: SubscriberConnectionHandlers) {
    this.#handlers = handlers
    this.ready = connecting.then((connection) => this.#start(connection))
  }

  subscribe(channel: string): Promise<unknown> {
    return Promise.resolve(this.#channels.add(channel))
  }

  unsubscribe(channel: string): Promise<unknown> {
    return Promise.resolve(this.#channels.delete(channel))
  }

  ping(): Promise<void> {
    return this.#readMessages()
  }

  close(): void {
    this.#isClosed = true
    this.#pollTimer?.cancel()
    this.#watcher?.close()
    this.#connection?.destroy()
  }

  async #start(connection: SqliteConnection): Promise<void> {
    this.#connection = connection
    this.#lastId = Number((await connection.run(LAST_MESSAGE, [])).rows[0]?.[0])
    if (this.#isClosed) {
      connection.destroy()
      return
    }
    this.#watcher = watchSignals(connection.realPath, (event) => {
      if (event === 'rename') this.#drop(new Error('The -wake file was deleted'))
      else void this.#readMessages()
    }).on('error', this.#drop)
    this.#poll()
  }

  readonly #poll = (): void => {
    this.#pollTimer = systemClock.setTimer(this.#poll, POLL_MS, false)
    if (this.#channels.size > 0) void this.#readMessages()
  }

  async #readMessages(): Promise<void> {
    const result = await this.#connection?.run(MESSAGES_AFTER, [this.#lastId]).catch(this.#drop)
    for (const [id, channel, payload] of result?.rows ?? []) {
      if (Number(id) <= this.#lastId) continue
      // Old messages are deleted. After a gap, reconnecting makes every waiter try again.
      if (Number(id) > this.#lastId + 1) {
        this.#drop(new Error('Messages were missed'))
        return
      }
      this.#lastId = Number(id)
      if (this.#channels.has(String(channel))) this.#handlers.onMessage(String(channel), String(payload))
    }
  }

  readonly #drop = (cause: unknown): undefined => {
    if (!this.#isClosed) this.#handlers.onDrop(cause)
  }
}
