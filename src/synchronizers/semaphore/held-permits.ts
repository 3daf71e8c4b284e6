import { events, type GiveBackOutcome } from '../../diagnostics.ts'
import { reportIfPublishRefused } from '../../lease/commands/call-events.ts'
import type { SemaphoreEndReply } from '../../engine/operations.ts'
import type { UnleasedPermits } from '../../lease/hold/open-permits.ts'
import { returnFrame, takeFrame, type HolderFrame } from '../../lease/commands/holder-frame.ts'
import type { CallbackTraits } from '../../lease/hold/lease.ts'
import { SITE_NOT_CAPTURED, type CallSite } from '../../lease/commands/call-sites.ts'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.ts'
import type { RunnableLease } from '../../locks/run-with-lease.ts'
import { endOperation, RetriedRequest, type RequestTarget } from '../../lease/commands/request.ts'
import { printAs } from '../../util/print-as.ts'

/** How long a release is retried in the background while the server is unreachable. */
const RELEASE_RETRY_WINDOW_MS = 300_000

/**
 * A handle to acquired permits. The permits do not expire: if this process dies, they are never returned to
 * the semaphore.
 */
export interface SemaphoreGrant extends AsyncDisposable {
  /** The name of the semaphore, without any prefix. */
  readonly semaphore: string
  /** The number of permits. */
  readonly permits: number
  /** Whether the release has started or finished. */
  readonly released: boolean
  /**
   * Releases all permits of this grant, and resolves to the outcome. Safe to call again; never rejects.
   * @example
   * ```ts
   * const grant = await holdfast.semaphore('downloads', { permits: 5 }).acquire()
   * try {
   *   await doWork()
   * } finally {
   *   await grant.release()
   * }
   * ```
   */
  release(): Promise<GiveBackOutcome>
  /** Calls `release()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>
}

/** Describes the permits that one request acquired, with the details needed to release them. */
export interface AcquiredPermits {
  readonly subject: RequestTarget
  /** The id of the acquiring request, reused for the release. */
  readonly request: string
  readonly permits: number
  /** The source location of the call that acquired the permits, if it was recorded. */
  readonly origin?: CallSite | undefined
}

/** Implements `SemaphoreGrant`, and registers the permits with the runtime until they are released. */
export class HeldPermits implements SemaphoreGrant, UnleasedPermits, RunnableLease {
  /** Always undefined: the permits of a plain semaphore have no lease to lose. */
  readonly lossReason = undefined
  readonly fixedLeaseMs = undefined
  readonly permits: number
  readonly request: string
  /**
   * While the callback of `using` runs, this identifies the function that awaits it. If that function appears
   * in the async stack trace of a waiting call, the call is nested in the callback and may deadlock.
   */
  frame: HolderFrame | undefined = undefined
  #onRelease: (() => void) | undefined = undefined
  readonly #runtime: LockRuntime
  readonly #acquiredPermits: AcquiredPermits
  readonly grantedAtMs: number
  readonly origin: CallSite | string
  #releasePromise: Promise<GiveBackOutcome> | undefined

  constructor(runtime: LockRuntime, acquiredPermits: AcquiredPermits) {
    this.permits = acquiredPermits.permits
    this.request = acquiredPermits.request
    this.#runtime = runtime
    this.#acquiredPermits = acquiredPermits
    this.grantedAtMs = runtime.clock.now()
    this.origin = acquiredPermits.origin ?? SITE_NOT_CAPTURED
    runtime.openPermits.add(this)
  }

  get semaphore(): string {
    return this.displayName
  }

  get displayName(): string {
    return this.#acquiredPermits.subject.displayName
  }

  /**
   * The semaphore's name. The getter is called `lock` because the `RunnableLease` interface requires that.
   */
  get lock(): string {
    return this.displayName
  }

  get running(): boolean {
    return this.frame !== undefined
  }

  /** Runs a callback while holding the permits, and keeps the process alive until it settles. */
  runCallback<T>(callback: () => T | PromiseLike<T>, { remainingWork }: CallbackTraits): Promise<T> {
    const frame = takeFrame()
    this.frame = frame
    this.#runtime.processRef.ref()
    const end = (): void => {
      this.frame = undefined
      this.#runtime.processRef.unref()
      returnFrame(frame)
    }
    return frame.wait(callback, end, (result) => remainingWork?.(result)?.())
  }

  get released(): boolean {
    return this.#releasePromise !== undefined
  }

  /** Returns the fields that `JSON.stringify` and loggers show for this grant. */
  toJSON(): Pick<SemaphoreGrant, 'semaphore' | 'permits' | 'released'> {
    return { semaphore: this.semaphore, permits: this.permits, released: this.released }
  }

  /**
   * Releases the permits. The function is bound, so it can be passed as a callback:
   * `promise.finally(grant.release)`.
   */
  readonly release = (): Promise<GiveBackOutcome> => {
    if (this.#releasePromise !== undefined) return this.#releasePromise
    this.#releasePromise = this.#sendRelease().then((outcome) => this.#publishRelease(outcome))
    this.#onRelease?.()
    return this.#releasePromise
  }

  /** Registers a listener that is called when the release of the permits begins. */
  onceEnded(listener: () => void): void {
    this.#onRelease = listener
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }

  #publishRelease(outcome: GiveBackOutcome): GiveBackOutcome {
    if (events.release.hasSubscribers) {
      const { clock, commands } = this.#runtime
      const { semaphore: lock, request: owner } = this
      const heldMs = clock.now() - this.grantedAtMs
      events.release.publish({
        lock,
        owner,
        outcome,
        held: heldMs,
        type: 'semaphore',
        engine: commands.engine.name,
      })
    }
    return outcome
  }

  async #sendRelease(): Promise<GiveBackOutcome> {
    const runtime = this.#runtime
    const { clock, commands } = runtime
    const operation = endOperation(this.#acquiredPermits.subject, this.request, this.permits)
    const retriedRelease = new RetriedRequest(runtime, (delivery, options) =>
      commands.send(operation, delivery, options),
    )
    runtime.beginRelease()
    try {
      return toReleaseOutcome(
        this.semaphore,
        await retriedRelease.sendUntil(clock.now() + commands.timeoutMs, true),
      )
    } catch {
      runtime.compensations.background(
        this.semaphore,
        'A release of permits got no reply and is being retried',
        () => retriedRelease.resumeUntil(clock.now() + RELEASE_RETRY_WINDOW_MS),
      )
      return 'unknown'
    } finally {
      runtime.endRelease()
      runtime.openPermits.remove(this)
    }
  }
}

printAs(HeldPermits.prototype, 'SemaphoreGrant', (grant) => grant.toJSON())

function toReleaseOutcome(displayName: string, { outcome }: SemaphoreEndReply): GiveBackOutcome {
  reportIfPublishRefused(displayName, 'the release', outcome)
  return outcome === 'gone' || outcome === 'wrongType' ? 'gone' : 'released'
}
