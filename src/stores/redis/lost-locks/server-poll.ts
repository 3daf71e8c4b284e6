import type { Clock, Timer } from '../../../util/clock.ts'
import type { ClientAdapter } from '../clients/adapter.ts'
import type { Reading, ServerState } from '../server-state.ts'

const INTERVAL_MS = 500
/** How long after a request its lease may still come into being. */
const LINGER_MS = 10_000

const ignore = (): void => undefined

/**
 * Notices a new server for a client that reconnects without any sign. While something is held, it keeps the readings of
 * the primaries fresh, and reports one that has been restarted or replaced.
 */
export class ServerPoll {
  /** Whether the instance holds anything. */
  isHolding: () => boolean = () => false
  readonly #adapter: ClientAdapter
  readonly #state: ServerState
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  readonly #readings = new Map<string, Reading>()
  #timer: Timer | undefined
  #lingersUntilMs = -Infinity
  #stopWaiting: (() => void) | undefined

  constructor(adapter: ClientAdapter, state: ServerState, clock: Clock) {
    this.#adapter = adapter
    this.#state = state
    this.#clock = clock
    state.onReading((reading) => {
      const previous = this.#readings.get(reading.primary) ?? reading
      this.#readings.set(reading.primary, reading)
      if (previous.info.get('run_id') !== reading.info.get('run_id')) this.#notify()
    })
  }

  /** Returns a function that removes the listener. */
  onNewServer(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Call it for each request that may create a lease. */
  start(): void {
    this.#lingersUntilMs = this.#clock.now() + LINGER_MS
    this.#timer ??= this.#clock.setTimer(this.#tick, INTERVAL_MS, false)
  }

  close(): void {
    this.#timer?.cancel()
    this.#stopWaiting?.()
    this.#timer = this.#stopWaiting = undefined
  }

  readonly #tick = (): void => {
    this.close()
    const { readiness } = this.#adapter
    const isHolding = this.isHolding()
    if (readiness === 'closed' || (!isHolding && this.#clock.now() >= this.#lingersUntilMs)) return
    this.#timer = this.#clock.setTimer(this.#tick, INTERVAL_MS, false)
    if (!isHolding) return
    if (readiness === 'ready') this.#refresh()
    else this.#stopWaiting = this.#adapter.onceReady(() => this.#refresh())
  }

  #refresh(): void {
    for (const [primary, { key }] of this.#readings) {
      if (this.#state.primaryOf(key) !== primary) {
        this.#readings.delete(primary)
        this.#notify()
      }
      if (this.#state.current(key, this.#clock.now()) === undefined) this.#state.read(key).catch(ignore)
    }
  }

  #notify(): void {
    for (const listener of this.#listeners) listener()
  }
}
