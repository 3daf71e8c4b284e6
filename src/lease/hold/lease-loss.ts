import { AsyncResource } from 'node:async_hooks'
import { setMaxListeners } from 'node:events'
import { warn } from '../../diagnostics.js'
import { LeaseLostError, type Loss, type LossReason } from '../../errors.js'
import type { CallSite } from '../commands/call-sites.js'

/**
 * The call site that acquired a lease. Undefined if none was recorded, for example for a member of a group
 * lease that is still being acquired.
 */
type Origin = CallSite | string | undefined

/**
 * Reports the loss of a lease through its signal and to its group lease. If the holder never checked the
 * lease, emits a process warning instead.
 */
export class LeaseLoss {
  readonly #lock: string
  #muted = false
  #loss: Loss | undefined
  #observed = false
  /**
   * The number of calls in progress, such as `extend`, that would report a loss to the holder by throwing.
   */
  #throwingCallCount = 0
  #signal: LossSignal | undefined
  #released = false
  #isGroupObserved: (() => boolean) | undefined
  #groupListener: ((reason: LossReason) => void) | undefined

  /** Creates the loss reporter of one lease. `lock` is the name of the lock, which appears in messages. */
  constructor(lock: string) {
    this.#lock = lock
  }

  /** How the lease was lost; undefined if it has not been. */
  get loss(): Loss | undefined {
    return this.#loss
  }

  /** Suppresses the process warning, for a loss that is reported in another way. */
  mute(): void {
    this.#muted = true
  }

  /**
   * Records that the holder has checked the state of the lease. Such a holder can notice a loss by itself, so
   * no process warning is emitted.
   */
  observe(): void {
    this.#observed = true
  }

  /** Runs a call that throws if the lease is lost meanwhile, so that such a loss needs no warning. */
  async runThrowingCall(call: () => Promise<void>): Promise<void> {
    this.#throwingCallCount += 1
    try {
      await call()
    } finally {
      this.#throwingCallCount -= 1
    }
  }

  /** Whether the holder has checked the lease, or the group lease that it belongs to. */
  get observed(): boolean {
    return this.#isGroupObserved?.() ?? this.#observed
  }

  /** The signal that aborts when the lease is lost. */
  get signal(): AbortSignal {
    this.#signal ??= new LossSignal()
    if (this.#loss !== undefined) this.#signal.abort(new LeaseLostError(this.#lock, this.#loss))
    else if (this.#released) this.#signal.end()
    return this.#signal.signal
  }

  /** Registers the group lease's loss listener, and calls it at once if the lease is already lost. */
  watch(listener: (reason: LossReason) => void, isGroupObserved: () => boolean): void {
    this.#observed = true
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
    if (this.#signal !== undefined) this.#signal.abort(new LeaseLostError(this.#lock, loss))
    else if (!this.#observed && !this.#muted && this.#throwingCallCount === 0 && loss.reason !== 'closed')
      warnOfLoss(this.#lock, loss, origin)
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
  /** Runs listeners in the async context of the code that first read the signal, not in that of a timer. */
  readonly #context = new AsyncResource('HoldfastLease')
  #destroyed = false

  constructor() {
    // Disable Node's listener leak warning: many tasks may listen, and the signal is discarded with the
    // lease.
    setMaxListeners(0, this.#controller.signal)
  }

  /** The signal exposed as `lease.signal`. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Aborts the signal because the lease is lost. */
  abort(error: Error): void {
    if (this.signal.aborted) return
    this.#context.runInAsyncScope(() => {
      this.#controller.abort(error)
    })
    this.end()
  }

  /** Destroys the async resource, so that open-handle detectors such as Jest's do not report it. */
  end(): void {
    if (this.#destroyed) return
    this.#destroyed = true
    this.#context.emitDestroy()
  }
}

/** Warns about a lost lease that its holder never checked. */
function warnOfLoss(lock: string, { reason, leaseMs }: Loss, origin: Origin): void {
  const durationText = reason === 'expired' && leaseMs !== undefined ? ` after its ${String(leaseMs)} ms` : ''
  const siteText = origin === undefined ? '' : `. It was acquired at ${String(origin)}`
  warn(
    'HOLDFAST_LEASE_LOST',
    `The lease of '${lock}' was lost (${reason}${durationText}), and its holder never checked signal, held or assertHeld(). ` +
      `Another holder may have run at the same time${siteText}`,
    lock,
  )
}
