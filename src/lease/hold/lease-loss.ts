import { warn } from '../../diagnostics.js'
import { LeaseLostError, type Loss, type LossReason } from '../../errors.js'
import type { CallSite } from '../commands/call-sites.js'
import { LossSignal } from './loss-signal.js'

/** Undefined: a lease of several locks is meant, or one inside of another. */
type Origin = CallSite | string | undefined

/**
 * How a lease tells of its loss: by its signal, and to the lease that it is a part of; where nobody has looked at it, by a
 * process warning.
 */
export class LeaseLoss {
  readonly #lock: string
  #muted = false
  #loss: Loss | undefined
  #observed = false
  #signal: LossSignal | undefined
  #over = false
  #isHeeded: (() => boolean) | undefined
  #whenLost: ((reason: LossReason) => void) | undefined

  /** `lock`: its name, for messages. */
  constructor(lock: string) {
    this.#lock = lock
  }

  /** How the lease was lost; undefined: it was not, so far. */
  get loss(): Loss | undefined {
    return this.#loss
  }

  /** A loss needs no process warning: whoever cares hears of it in another way. */
  mute(): void {
    this.#muted = true
  }

  /** Somebody looks at the lease, and so may find out by himself. */
  observe(): void {
    this.#observed = true
  }

  /** Whether somebody has looked at the lease, or at the one that it is a part of. */
  get heeded(): boolean {
    return this.#isHeeded?.() ?? this.#observed
  }

  /** What the holder listens to. */
  get signal(): AbortSignal {
    this.#signal ??= new LossSignal()
    if (this.#loss !== undefined) this.#signal.abort(new LeaseLostError(this.#lock, this.#loss))
    else if (this.#over) this.#signal.end()
    return this.#signal.signal
  }

  /** Tells a loss to the lease of several locks that this one is a part of; one that was before at once. */
  watch(listener: (reason: LossReason) => void, isHeeded: () => boolean): void {
    this.#observed = true
    this.#isHeeded = isHeeded
    this.#whenLost = listener
    if (this.#loss !== undefined) listener(this.#loss.reason)
  }

  /** The lease is lost; told with {@link tell}, as soon as its other ends are tied up. */
  note(loss: Loss): void {
    this.#loss = loss
  }

  /** Tells of the loss. `origin`: where the lease was asked for. */
  tell(origin: Origin): void {
    const loss = this.#loss
    if (loss === undefined) return
    this.#whenLost?.(loss.reason)
    if (this.#signal !== undefined) this.#signal.abort(new LeaseLostError(this.#lock, loss))
    else if (!this.#observed && !this.#muted && loss.reason !== 'closed') warnOfLoss(this.#lock, loss, origin)
  }

  /** The lease was released. */
  end(): void {
    this.#over = true
    if (this.#loss === undefined) this.#signal?.end()
  }
}

/** Tells of a lost lease that nobody looked at. */
function warnOfLoss(lock: string, { reason, leaseMs }: Loss, origin: Origin): void {
  const after = reason === 'expired' && leaseMs !== undefined ? ` after its ${String(leaseMs)} ms` : ''
  const site = origin === undefined ? '' : `. It was taken at ${String(origin)}`
  warn(
    'HOLDFAST_LEASE_LOST',
    `The lease of '${lock}' was lost (${reason}${after}) and nobody looked at its signal, held or assertHeld(): ` +
      `somebody else may have been at work, too${site}`,
    lock,
  )
}
