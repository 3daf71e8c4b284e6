import type { Clock } from '../../../util/clock.js'
import { warn } from '../../../diagnostics.js'
import { withPrintableName } from '../../../identity.js'
import type { LocalEntry } from './local-entry.js'

const WARNING_CODE = 'HOLDFAST_MIN_HOLD'

/**
 * The `MinHolds` objects that are keeping a released lock until its `minHold` ends. They share one `exit`
 * listener, to avoid Node's warning about too many listeners.
 */
const activeMinHoldTrackers = new Set<MinHolds>()

/** Emits a warning synchronously. `process.emitWarning` waits for the next tick, which never comes during `exit`. */
function warnNow(code: string, message: string, lock?: string): void {
  process.emit(
    'warning',
    Object.assign(new Error(withPrintableName(message, lock)), { name: 'HoldfastWarning', code }),
  )
}

function onExit(): void {
  for (const minHolds of [...activeMinHoldTrackers]) minHolds.warnOfExit(warnNow)
}

/**
 * Tracks released locks that stay taken for the rest of their `minHold`, and warns if that time may not be honoured.
 * Ephemeral nodes have no TTL: only this process can delete the node on time, and the node cannot outlive the session.
 */
export class MinHolds {
  readonly #clock: Clock
  readonly #pendingEntries = new Set<LocalEntry>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(entry: LocalEntry): void {
    if (activeMinHoldTrackers.size === 0) process.on('exit', onExit)
    activeMinHoldTrackers.add(this)
    this.#pendingEntries.add(entry)
  }

  delete(entry: LocalEntry): void {
    if (this.#pendingEntries.delete(entry) && this.#pendingEntries.size === 0) this.#clear()
  }

  /** Warns that a pending `minHold` cannot be honoured if the process exits now. */
  warnOfExit(emit: typeof warn = warn): void {
    this.#warn(
      emit,
      'If the process exits before that, the lock ends with its ZooKeeper session instead, which may be earlier or later. ' +
        'Keep the process running until minHold is over',
    )
  }

  /** Warns that a pending `minHold` was cut short because the session ended. */
  warnOfLoss(): void {
    this.#warn(warn, 'The ZooKeeper session has ended, so the lock is free already')
  }

  /** Emits one warning for all pending entries, and stops tracking them. */
  #warn(emit: typeof warn, consequence: string): void {
    const nowMs = this.#clock.now()
    const [firstPending, ...otherPending] = [...this.#pendingEntries].filter(
      ({ expiresAtMs }) => expiresAtMs > nowMs,
    )
    this.#clear()
    if (firstPending === undefined) return
    const countSuffix = otherPending.length === 0 ? '' : ` (and ${String(otherPending.length)} more)`
    const remainingMs = String(Math.ceil(firstPending.expiresAtMs - nowMs))
    emit(
      WARNING_CODE,
      `Lock '${firstPending.name}'${countSuffix} has ${remainingMs} ms of its minHold left. ${consequence}`,
      firstPending.name,
    )
  }

  #clear(): void {
    this.#pendingEntries.clear()
    if (activeMinHoldTrackers.delete(this) && activeMinHoldTrackers.size === 0) process.off('exit', onExit)
  }
}
