import { pause, type Clock } from '../../../util/clock.js'
import { setAbandonListener, type Delivery } from '../../../engine/delivery.js'
import { EngineError, givenUp } from '../../../engine/engine.js'
import type { SessionAdapter, StoreAdapter } from './adapter.js'

/** The pause before a store that gave no session is asked again. */
const RETRY_DELAY_MS = 500

/** Where sessions come from. */
export interface SessionManagerDependencies {
  readonly store: StoreAdapter
  /** The first session, which is open already. */
  readonly first: SessionAdapter
  readonly clock: Clock
}

/** The events that {@link SessionManager} reports to the engine. */
export interface SessionManagerListener {
  /** There is no connection now. */
  onDown(): void
  /** There is one, in the old session or in a new one. */
  onUp(): void
  /** The session is over, and with it all that it held. */
  onEnded(): void
}

/** The session with a store, and the next one when that is over. */
export class SessionManager {
  readonly #store: StoreAdapter
  readonly #clock: Clock
  readonly #listener: SessionManagerListener
  #current: SessionAdapter
  /** Told when there may be something new for those who wait for a connection. */
  readonly #waiters = new Set<() => void>()
  /** Why the store gives no more sessions, until somebody asks again; and how often it has refused. */
  #refusal: EngineError | undefined
  #refusalCount = 0
  #opening = false
  #closed = false

  constructor({ store, first, clock }: SessionManagerDependencies, listener: SessionManagerListener) {
    this.#store = store
    this.#clock = clock
    this.#listener = listener
    this.#current = first
    this.#listen(first)
  }

  /** The last one that was opened, whatever became of it. */
  get current(): SessionAdapter {
    return this.#current
  }

  get closed(): boolean {
    return this.#closed
  }

  /**
   * The session, as soon as it has a connection. Rejects with {@link EngineError} when the operation is given up, or the store refuses.
   */
  async ready(delivery: Delivery): Promise<SessionAdapter> {
    const refusalCountAtStart = this.#refusalCount
    while (this.#current.state !== 'up') {
      if (this.#closed) throw closedError()
      if (delivery.abandoned) throw givenUp()
      if (this.#refusal !== undefined) {
        // An older one says nothing about now.
        if (this.#refusalCount > refusalCountAtStart) throw this.#refusal
        void this.#openNext()
      }
      await this.#nextChange(delivery)
    }
    if (delivery.abandoned) throw givenUp()
    return this.#current
  }

  /** Ends the session, and opens no other. */
  async close(): Promise<void> {
    this.#closed = true
    this.#wake()
    await this.#current.close()
  }

  /** Resolves when something may have changed. */
  #nextChange(delivery: Delivery): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiters.delete(wake)
        setAbandonListener(delivery, undefined)
        resolve()
      }
      this.#waiters.add(wake)
      setAbandonListener(delivery, wake)
    })
  }

  #wake(): void {
    for (const wake of [...this.#waiters]) wake()
  }

  #listen(session: SessionAdapter): void {
    session.listen({
      onDown: () => {
        this.#listener.onDown()
      },
      onUp: () => {
        this.#listener.onUp()
        this.#wake()
      },
      onEnded: () => {
        this.#listener.onEnded()
        void this.#openNext()
      },
    })
  }

  /** Opens the next session, however long that takes. */
  async #openNext(): Promise<void> {
    if (this.#opening) return
    this.#opening = true
    while (!this.#closed && this.#current.state === 'ended') {
      try {
        await this.#adopt(await this.#store.open(false))
      } catch (error) {
        if (error instanceof EngineError && error.kind === 'refused') {
          this.#refusal = error
          this.#refusalCount += 1
          break
        }
        await pause(this.#clock, RETRY_DELAY_MS, false)
      }
    }
    this.#opening = false
    this.#wake()
  }

  async #adopt(session: SessionAdapter): Promise<void> {
    if (this.#closed) return session.close()
    this.#current = session
    this.#refusal = undefined
    this.#listen(session)
    if (session.state === 'up') this.#listener.onUp()
  }
}

function closedError(): EngineError {
  return new EngineError('The session was closed', { kind: 'closed', outcome: 'not-applied' })
}
