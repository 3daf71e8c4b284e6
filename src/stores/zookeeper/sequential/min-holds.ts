import type { Clock } from '../../../util/clock.ts'
import { warn } from '../../../diagnostics.ts'
import { withPrintableName } from '../../../identity.ts'
import type { LocalQueueEntry } from './local-entry.ts'

const WARNING_CODE = 'HOLDFAST_MIN_HOLD'

/**
 * The trackers that have a released lock whose minimum hold time (`minHold`) has not ended. They share one
 * `exit` listener, to avoid Node's warning about too many listeners.
 */
const activeMinHoldTrackers = new Set<MinHoldTracker>()

/** Emits a warning synchronously. `process.emitWarning` waits for the next tick, which never comes during `exit`. */
function warnSynchronously(code: string, message: string, lock?: string): void {
  process.emit(
    'warning',
    Object.assign(new Error(withPrintableName(message, lock)), { name: 'HoldfastWarning', code }),
  )
}

function onExit(): void {
  for (const minHolds of [...activeMinHoldTrackers]) minHolds.warnOfExit(warnSynchronously)
}

/**
 * Tracks locks that were released, but must stay locked until their minimum hold time (`minHold`) ends. Such
 * a lock is an ephemeral node, which ZooKeeper deletes when the session ends. This class therefore warns if
 * the process exits or the session ends too early.
 */
export class MinHoldTracker {
  readonly #clock: Clock
  readonly #pendingEntries = new Set<LocalQueueEntry>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(entry: LocalQueueEntry): void {
    if (activeMinHoldTrackers.size === 0) process.on('exit', onExit)
    activeMinHoldTrackers.add(this)
    this.#pendingEntries.add(entry)
  }

  delete(entry: LocalQueueEntry): void {
    if (this.#pendingEntries.delete(entry) && this.#pendingEntries.size === 0) this.#stopTracking()
  }

  /** Warns that a pending `minHold` cannot be honoured if the process exits now. */
  warnOfExit(emitWarning: typeof warn = warn): void {
    this.#warnAboutPendingEntries(
      emitWarning,
      'If the process exits before minHold ends, the lock is freed when its ZooKeeper session ends, which may be before or after minHold ends. ' +
        'Keep the process running until minHold is over',
    )
  }

  /** Warns that a pending `minHold` was cut short because the session ended. */
  warnOfLoss(): void {
    this.#warnAboutPendingEntries(warn, 'The ZooKeeper session has ended, so the lock is free already')
  }

  /**
   * Emits a single warning about all locks whose `minHold` has not ended yet, and stops tracking those locks.
   */
  #warnAboutPendingEntries(emitWarning: typeof warn, consequence: string): void {
    const nowMs = this.#clock.now()
    const [firstPending, ...otherPending] = [...this.#pendingEntries].filter(
      ({ expiresAtMs }) => expiresAtMs > nowMs,
    )
    this.#stopTracking()
    if (firstPending === undefined) return
    const otherLocksText = otherPending.length === 0 ? '' : ` (and ${String(otherPending.length)} more)`
    const remainingMs = String(Math.ceil(firstPending.expiresAtMs - nowMs))
    emitWarning(
      WARNING_CODE,
      `Lock '${firstPending.name}'${otherLocksText} has ${remainingMs} ms of its minHold left. ${consequence}`,
      firstPending.name,
    )
  }

  #stopTracking(): void {
    this.#pendingEntries.clear()
    if (activeMinHoldTrackers.delete(this) && activeMinHoldTrackers.size === 0) process.off('exit', onExit)
  }
}
