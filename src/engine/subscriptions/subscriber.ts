import { systemClock, type Timer } from '../../util/clock.js'
import { isError } from '../../util/errors.js'
import { backoffMs, withTimeout } from '../../util/timeouts.js'
import type { ChannelKind, SubscriberEvents, SubscriberAdapter } from './subscriber-adapter.js'

/** What a link tells its subscriber. */
export interface SubscriberConnectionHandlers {
  onMessage(channel: string, payload: string, pattern?: string): void
  /** The link is gone, once it was ready. It is not used any more. */
  onDrop(cause: unknown): void
}

/** One connection for messages, used until it breaks; it neither reconnects nor re-subscribes by itself. */
export interface SubscriberConnection {
  /** Settles when the connection is open, or could not be opened. */
  readonly ready: Promise<unknown>
  subscribe(channel: string, kind: ChannelKind): Promise<unknown>
  unsubscribe(channel: string, kind: ChannelKind): Promise<unknown>
  /** Settles with any answer. */
  ping(): Promise<unknown>
  /** Also while it is still being opened. Never throws. */
  close(): void
}

/** What the errors of its links mean. */
export interface SubscriberErrors {
  /** The server has answered, and will not have this channel. */
  isRefusal(error: unknown): boolean
  /** What `subscribe` rejects with. */
  wrap(error: unknown): Error
  /** What `subscribe` rejects with after the end. */
  closed(): Error
}

/** Starts opening a link. */
export type OpenSubscriberConnection = (handlers: SubscriberConnectionHandlers) => SubscriberConnection

interface Wanted {
  readonly channel: string
  readonly kind: ChannelKind
}

const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 2_000
/** A link that says nothing for so long while something is asked of it is given up: it may never say anything again. */
const PATIENCE_MS = 3_000
/** If this process stood still itself, the answer is there and needs a moment to be read. */
const GRACE_MS = 100
/** A link that has answered is not asked again for so long: locks may be held by programs that publish nothing. */
const TRUST_MS = 1_000

const SILENT = 'The server does not answer the subscriber'

/**
 * Keeps channels subscribed over links that come and go. The clients' own re-subscription is not used:
 * it leaves rejections unobserved, or keeps the link away because of a single refused channel.
 *
 * ```
 * idle ──subscribe──▶ opening ──▶ up ──drop──▶ down ──pause──▶ restoring ──▶ up + resync
 *                        └──────failed──────────▲ └───────────failed──────────┘
 * ```
 *
 * A channel that the server refuses while restoring stays down alone, and is asked for again after each pause.
 */
export class Subscriber implements SubscriberAdapter {
  readonly #openLink: OpenSubscriberConnection
  readonly #events: SubscriberEvents
  readonly #errors: SubscriberErrors
  readonly #wanted = new Map<string, Wanted>()
  #link: SubscriberConnection | undefined
  /** The link, or the last one: a user's client that is away keeps its channels. */
  #latest: SubscriberConnection | undefined
  #opening: Promise<SubscriberConnection> | undefined
  #down: { readonly cause: unknown } | undefined
  /** The channels that are known to be back while others are still refused. */
  readonly #back = new Set<Wanted>()
  #pause: Timer | undefined
  #failures = 0
  /** The question that is under way, or was answered just now. */
  #check: Promise<boolean> | undefined
  #closed = false

  constructor(openLink: OpenSubscriberConnection, events: SubscriberEvents, errors: SubscriberErrors) {
    this.#openLink = openLink
    this.#events = events
    this.#errors = errors
  }

  async subscribe(channel: string, kind: ChannelKind = 'channel'): Promise<void> {
    if (this.#closed) throw this.#errors.closed()
    const id = idOf(channel, kind)
    this.#wanted.set(id, { channel, kind })
    const link = await this.#current().catch(this.#reject)
    // Unless it was given back meanwhile.
    if (!this.#wanted.has(id)) return
    try {
      await this.#patiently(link, () => link.subscribe(channel, kind))
    } catch (error) {
      // Refused: forget it. After a failed link it stays wanted, and `onResync` tells when it is back.
      if (this.#errors.isRefusal(error)) this.#wanted.delete(id)
      else this.#goDown(error)
      return this.#reject(error)
    }
  }

  async unsubscribe(channel: string, kind: ChannelKind = 'channel'): Promise<void> {
    this.#wanted.delete(idOf(channel, kind))
    try {
      await this.#latest?.unsubscribe(channel, kind)
    } catch {
      // The link broke, and the channel with it.
    }
  }

  check(): Promise<boolean> {
    const link = this.#link
    if (link === undefined) return Promise.resolve(true)
    if (this.#check === undefined) {
      const over = (): void => {
        this.#check = undefined
      }
      this.#check = this.#answers(link).finally(() => systemClock.setTimer(over, TRUST_MS, false))
    }
    return this.#check
  }

  close(): Promise<void> {
    this.#closed = true
    this.#wanted.clear()
    this.#pause?.cancel()
    this.#link?.close()
    this.#link = undefined
    return Promise.resolve()
  }

  /** The link, opened if need be; but not while a pause after a failure runs. */
  #current(): Promise<SubscriberConnection> {
    if (this.#opening !== undefined) return this.#opening
    if (this.#link !== undefined) return Promise.resolve(this.#link)
    if (this.#pause !== undefined) return Promise.reject(toError(this.#down?.cause))
    const opening = this.#open()
    const over = (): void => {
      this.#opening = undefined
    }
    this.#opening = opening
    opening.then(over, over)
    return opening
  }

  async #open(): Promise<SubscriberConnection> {
    try {
      const link = this.#openLink({
        onMessage: (channel, payload, pattern) => {
          this.#events.onMessage(channel, payload, pattern)
        },
        onDrop: (cause) => {
          if (this.#link === link) this.#fail(cause)
        },
      })
      this.#link = link
      this.#latest = link
      await withTimeout(PATIENCE_MS, link.ready, false)
      if (this.#closed) throw this.#errors.closed()
      return link
    } catch (cause) {
      if (this.#closed) throw this.#errors.closed()
      this.#fail(cause)
      throw cause
    }
  }

  #fail(cause: unknown): void {
    this.#link?.close()
    this.#link = undefined
    this.#goDown(cause)
  }

  /** Tells it once, and tries again later. */
  #goDown(cause: unknown): void {
    if (this.#closed) return
    if (this.#wanted.size === 0) {
      this.#isUp()
      return
    }
    const news = this.#down === undefined || this.#back.size > 0
    this.#back.clear()
    this.#down = { cause }
    if (news) this.#events.onDown(cause)
    this.#restoreLater()
  }

  #restoreLater(): void {
    if (this.#pause !== undefined) return
    const pauseMs = backoffMs(this.#failures, FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    this.#failures += 1
    const restore = (): void => {
      this.#pause = undefined
      void this.#restore()
    }
    this.#pause = systemClock.setTimer(restore, pauseMs * (1 + Math.random() / 4), false)
  }

  async #restore(): Promise<void> {
    if (this.#wanted.size === 0) {
      this.#isUp()
      return
    }
    let answers: readonly (Wanted | 'refused')[]
    try {
      const link = await this.#current()
      answers = await this.#patiently(link, () => this.#subscribeAll(link))
      if (this.#link !== link) return
    } catch (cause) {
      this.#goDown(cause)
      return
    }
    if (answers.includes('refused')) {
      this.#isPartlyUp(answers.filter((answer) => answer !== 'refused'))
      return
    }
    this.#isUp()
    this.#events.onResync()
  }

  #subscribeAll(link: SubscriberConnection): Promise<readonly (Wanted | 'refused')[]> {
    const refused = (error: unknown): 'refused' => {
      if (!this.#errors.isRefusal(error)) throw error
      return 'refused'
    }
    return Promise.all(
      Array.from(this.#wanted.values(), (wanted) =>
        link.subscribe(wanted.channel, wanted.kind).then(() => wanted, refused),
      ),
    )
  }

  #isPartlyUp(heard: readonly Wanted[]): void {
    const news = heard.filter((wanted) => !this.#back.has(wanted))
    this.#back.clear()
    for (const wanted of heard) this.#back.add(wanted)
    this.#restoreLater()
    if (news.length > 0) this.#events.onResync(news.map(({ channel }) => channel))
  }

  async #answers(link: SubscriberConnection): Promise<boolean> {
    // A refusal is an answer, too, and a link that breaks tells that by itself.
    const answer = link.ping().catch(() => undefined)
    try {
      await withTimeout(PATIENCE_MS, answer, false).catch(() => withTimeout(GRACE_MS, answer, false))
      return true
    } catch {
      if (this.#link === link) this.#fail(new Error(SILENT))
      return false
    }
  }

  /** Gives the link up if it does not answer. */
  async #patiently<T>(link: SubscriberConnection, ask: () => Promise<T>): Promise<T> {
    const giveUp = (): void => {
      if (this.#link === link) this.#fail(new Error(SILENT))
    }
    let silence = systemClock.setTimer(
      () => {
        silence = systemClock.setTimer(giveUp, GRACE_MS, false)
      },
      PATIENCE_MS,
      false,
    )
    try {
      return await ask()
    } finally {
      silence.cancel()
    }
  }

  readonly #reject = (error: unknown): never => {
    throw this.#errors.wrap(error)
  }

  #isUp(): void {
    this.#down = undefined
    this.#back.clear()
    this.#failures = 0
  }
}

function idOf(channel: string, kind: ChannelKind): string {
  return `${kind}:${channel}`
}

function toError(cause: unknown): Error {
  return isError(cause) ? cause : new Error('The subscriber link is down', { cause })
}
