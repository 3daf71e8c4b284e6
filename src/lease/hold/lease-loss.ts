import { AsyncResource } from 'node:async_hooks'
import { warn } from '../../diagnostics.ts'
import { LeaseLostError, type Loss, type LossReason } from '../../errors.ts'
import type { CallSite } from '../commands/call-sites.ts'
import { allowManyListeners } from '../../util/signals.ts'

/**
 * The call site that acquired a lease. Undefined if none was recorded, for example for a member of a group
 * lease that is still being acquired.
 */
type Origin = CallSite | string | undefined

/**
 * Reports the loss of a lease: it aborts the lease's signal, and notifies any multi-lock or red lock that the
 * lease is part of. If the holder never checked the lease, it emits a process warning instead.
 */
export class LeaseLossReporter {
  readonly #lockName: string
  #isWarningMuted = false
  #loss: Loss | undefined
  #wasCheckedByHolder = false
  #wasHolderTold = false
  /**
   * The number of calls in progress, such as `extend`, that would report a loss to the holder by throwing.
   */
  #lossReportingCallCount = 0
  #signal: LossSignal | undefined
  #released = false
  #isGroupObserved: (() => boolean) | undefined
  #groupListener: ((reason: LossReason) => void) | undefined

  /** Creates the loss reporter of one lease. `lock` is the name of the lock, which appears in messages. */
  constructor(lock: string) {
    this.#lockName = lock
  }

  /** How the lease was lost; undefined if it has not been. */
  get loss(): Loss | undefined {
    return this.#loss
  }

  /** Suppresses the process warning about a lost lease. Call it if the loss is reported in another way. */
  mute(): void {
    this.#isWarningMuted = true
  }

  /**
   * Records that the holder has checked the state of the lease. Such a holder can notice a loss by itself, so
   * no process warning is emitted.
   */
  observe(): void {
    this.#wasCheckedByHolder = true
  }

  /**
   * Runs a method, such as `extend`, that throws if the lease is lost while it runs. No process warning is
   * emitted for such a loss, because the caller receives the error.
   */
  async runThrowingCall(call: () => Promise<void>): Promise<void> {
    this.#lossReportingCallCount += 1
    try {
      await call()
    } finally {
      this.#lossReportingCallCount -= 1
    }
  }

  /**
   * Whether the holder has checked for a loss, for example by accessing `held` or `signal`. For a member of a
   * group lease, only checks of the group lease count.
   */
  get observed(): boolean {
    return this.#isGroupObserved?.() ?? this.#wasCheckedByHolder
  }

  /** Records that a check has found that the lease is not held. */
  markTold(): void {
    this.#wasHolderTold = true
  }

  /** Whether the holder may have stopped its work because of a loss: a call has told it, or its signal has aborted. */
  get noticed(): boolean {
    return this.#wasHolderTold || this.#signal?.signal.aborted === true
  }

  /** The signal that aborts when the lease is lost. */
  get signal(): AbortSignal {
    this.#signal ??= new LossSignal()
    if (this.#loss !== undefined) this.#signal.abort(new LeaseLostError(this.#lockName, this.#loss))
    else if (this.#released) this.#signal.end()
    return this.#signal.signal
  }

  /** Registers the group lease's loss listener, and calls it at once if the lease is already lost. */
  watch(listener: (reason: LossReason) => void, isGroupObserved: () => boolean): void {
    this.#wasCheckedByHolder = true
    this.#isGroupObserved = isGroupObserved
    this.#groupListener = listener
    if (this.#loss !== undefined) listener(this.#loss.reason)
  }

  /** Records the loss. Call {@link report} once the lease has cleaned up. */
  record(loss: Loss): void {
    this.#loss = loss
  }

  /** Reports the loss. `origin` is the call site that acquired the lease. */
  report(origin: Origin): void {
    const loss = this.#loss
    if (loss === undefined) return
    this.#groupListener?.(loss.reason)
    if (this.#signal !== undefined) this.#signal.abort(new LeaseLostError(this.#lockName, loss))
    else if (
      !this.#wasCheckedByHolder &&
      !this.#isWarningMuted &&
      this.#lossReportingCallCount === 0 &&
      loss.reason !== 'closed'
    )
      warnOfLoss(this.#lockName, loss, origin)
  }

  /** Records that the lease was released, and frees the signal's async resource. */
  end(): void {
    this.#released = true
    if (this.#loss === undefined) this.#signal?.end()
  }
}

/** The signal that reports the loss of a lease. Created on first access. */
class LossSignal {
  readonly #controller = new AbortController()
  /**
   * Runs abort listeners in the async context of the code that first accessed `lease.signal`, rather than in
   * the context of the timer that detects the loss.
   */
  readonly #asyncResource = new AsyncResource('HoldfastLease')
  #destroyed = false

  constructor() {
    // Disable Node's listener leak warning: many tasks may listen, and the signal is discarded with the
    // lease.
    allowManyListeners(this.#controller.signal)
  }

  /** The signal exposed as `lease.signal`. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Aborts the signal because the lease is lost. */
  abort(error: Error): void {
    if (this.signal.aborted) return
    this.#asyncResource.runInAsyncScope(() => {
      this.#controller.abort(error)
    })
    this.end()
  }

  /** Destroys the async resource, so that open-handle detectors such as Jest's do not report it. */
  end(): void {
    if (this.#destroyed) return
    this.#destroyed = true
    this.#asyncResource.emitDestroy()
  }
}

/** Warns about a lost lease that its holder never checked. */
function warnOfLoss(lock: string, { reason, leaseMs }: Loss, origin: Origin): void {
  const durationText = reason === 'expired' && leaseMs !== undefined ? ` after ${String(leaseMs)} ms` : ''
  const siteText = origin === undefined ? '' : `. The lease was acquired at ${String(origin)}`
  warn(
    'HOLDFAST_LEASE_LOST',
    `The lease of '${lock}' was lost (${reason}${durationText}), and its holder never checked signal, held or assertHeld(). ` +
      `Another holder may have run at the same time${siteText}`,
    lock,
  )
}
