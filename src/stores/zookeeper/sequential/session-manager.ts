import { pause, type Clock } from '../../../util/clock.js'
import { setAbandonListener, type Delivery } from '../../../engine/delivery.js'
import { EngineError, givenUp } from '../../../engine/engine.js'
import type { LineSession, LineStore } from './adapter.js'

/** The pause before a store that gave no session is asked again. */
const PAUSE_MS = 500

/** Where sessions come from. */
export interface SessionsSetting {
  readonly store: LineStore
  /** The first session, which is open already. */
  readonly first: LineSession
  readonly clock: Clock
}

/** The events that {@link Sessions} reports to the engine. */
export interface SessionEvents {
  /** There is no connection now. */
  onDown(): void
  /** There is one, in the old session or in a new one. */
  onUp(): void
  /** The session is over, and with it all that it held. */
  onOver(): void
}

/** The session with a store, and the next one when that is over. */
export class Sessions {
  readonly #store: LineStore
  readonly #clock: Clock
  readonly #events: SessionEvents
  #present: LineSession
  /** Told when there may be something new for those who wait for a connection. */
  readonly #waiting = new Set<() => void>()
  /** Why the store gives no more sessions, until somebody asks again; and how often it has refused. */
  #refusal: EngineError | undefined
  #refusals = 0
  #seeking = false
  #closed = false

  constructor({ store, first, clock }: SessionsSetting, events: SessionEvents) {
    this.#store = store
    this.#clock = clock
    this.#events = events
    this.#present = first
    this.#listen(first)
  }

  /** The last one that was opened, whatever became of it. */
  get present(): LineSession {
    return this.#present
  }

  get closed(): boolean {
    return this.#closed
  }

  /**
   * The session, as soon as it has a connection. Rejects with {@link EngineError} when the operation is given up, or the store refuses.
   */
  async ready(delivery: Delivery): Promise<LineSession> {
    const refusals = this.#refusals
    while (this.#present.state !== 'up') {
      if (this.#closed) throw closed()
      if (delivery.abandoned) throw givenUp()
      if (this.#refusal !== undefined) {
        // An older one says nothing about now.
        if (this.#refusals > refusals) throw this.#refusal
        void this.#seek()
      }
      await this.#change(delivery)
    }
    if (delivery.abandoned) throw givenUp()
    return this.#present
  }

  /** Ends the session, and opens no other. */
  async close(): Promise<void> {
    this.#closed = true
    this.#wake()
    await this.#present.close()
  }

  /** Resolves when something may have changed. */
  #change(delivery: Delivery): Promise<void> {
    return new Promise((resolve) => {
      const go = (): void => {
        this.#waiting.delete(go)
        setAbandonListener(delivery, undefined)
        resolve()
      }
      this.#waiting.add(go)
      setAbandonListener(delivery, go)
    })
  }

  #wake(): void {
    for (const go of [...this.#waiting]) go()
  }

  #listen(session: LineSession): void {
    session.listen({
      onDown: () => {
        this.#events.onDown()
      },
      onUp: () => {
        this.#events.onUp()
        this.#wake()
      },
      onOver: () => {
        this.#events.onOver()
        void this.#seek()
      },
    })
  }

  /** Opens the next session, however long that takes. */
  async #seek(): Promise<void> {
    if (this.#seeking) return
    this.#seeking = true
    while (!this.#closed && this.#present.state === 'over') {
      try {
        await this.#begin(await this.#store.open(false))
      } catch (error) {
        if (error instanceof EngineError && error.kind === 'refused') {
          this.#refusal = error
          this.#refusals += 1
          break
        }
        await pause(this.#clock, PAUSE_MS, false)
      }
    }
    this.#seeking = false
    this.#wake()
  }

  async #begin(session: LineSession): Promise<void> {
    if (this.#closed) return session.close()
    this.#present = session
    this.#refusal = undefined
    this.#listen(session)
    if (session.state === 'up') this.#events.onUp()
  }
}

function closed(): EngineError {
  return new EngineError('The session was closed', { kind: 'closed', outcome: 'not-applied' })
}
