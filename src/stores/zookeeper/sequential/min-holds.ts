import type { Clock } from '../../../util/clock.js'
import { warn } from '../../../diagnostics.js'
import { withPrintableName } from '../../../identity.js'
import type { LocalEntry } from './local-entry.js'

const WARNING_CODE = 'HOLDFAST_MIN_HOLD'

/**
 * These instances share one `exit` listener, so that many of them do not trigger Node's listener leak
 * warning.
 */
const instancesWithPending = new Set<MinHolds>()

/** `process.emitWarning` waits for the next tick, which never comes during `exit`. */
function warnNow(code: string, message: string, lock?: string): void {
  process.emit(
    'warning',
    Object.assign(new Error(withPrintableName(message, lock)), { name: 'HoldfastWarning', code }),
  )
}

function onExit(): void {
  for (const minHolds of [...instancesWithPending]) minHolds.warnOfExit(warnNow)
}

/**
 * Tracks released locks that stay taken for the rest of their `minHold`, and warns when that time may not be
 * kept. Ephemeral nodes have no TTL: only this process can delete the node on time, and the node cannot
 * outlive the session.
 */
export class MinHolds {
  readonly #clock: Clock
  readonly #pending = new Set<LocalEntry>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(entry: LocalEntry): void {
    if (instancesWithPending.size === 0) process.on('exit', onExit)
    instancesWithPending.add(this)
    this.#pending.add(entry)
  }

  delete(entry: LocalEntry): void {
    if (this.#pending.delete(entry) && this.#pending.size === 0) this.#clear()
  }

  /** Warns that the process is exiting, or probably about to. */
  warnOfExit(emit: typeof warn = warn): void {
    this.#warn(
      emit,
      'If the process exits before that, the lock ends with its ZooKeeper session instead, which may be earlier or later. ' +
        'Keep the process running until minHold is over',
    )
  }

  /** Warns that the session has ended. */
  warnOfLoss(): void {
    this.#warn(warn, 'The ZooKeeper session has ended, so the lock is free already')
  }

  /** Emits one warning for all pending entries, and stops tracking them. */
  #warn(emit: typeof warn, consequence: string): void {
    const nowMs = this.#clock.now()
    const [first, ...others] = [...this.#pending].filter(({ expiresAtMs }) => expiresAtMs > nowMs)
    this.#clear()
    if (first === undefined) return
    const more = others.length === 0 ? '' : ` (and ${String(others.length)} more)`
    const remainingMs = String(Math.ceil(first.expiresAtMs - nowMs))
    emit(
      WARNING_CODE,
      `Lock '${first.name}'${more} has ${remainingMs} ms of its minHold left. ${consequence}`,
      first.name,
    )
  }

  #clear(): void {
    this.#pending.clear()
    if (instancesWithPending.delete(this) && instancesWithPending.size === 0) process.off('exit', onExit)
  }
}
