import { EngineError, newDelivery, type Delivery } from '../../engine/engine.ts'
import type {
  LatchOperation,
  PermitsOperation,
  ReplyOf,
  SemaphoreEnd,
  SemaphoreOperation,
  WrongTypeReply,
} from '../../engine/operations.ts'
import { REQUEST_TTL_MS } from '../../engine/operations/semaphore.ts'
import { ClosedError, WrongTypeError } from '../../errors.ts'
import type { CommandOptions } from './commands.ts'
import { retry } from './retry.ts'
import { toEngineError, maybeApplied, toUnavailableError, isRetryable } from './failures.ts'
import type { CallRuntime } from './call-runtime.ts'

/**
 * How long after the first send a request may be resent. This is well below {@link REQUEST_TTL_MS}, so the
 * server still recognizes the duplicate.
 */
export const RESEND_WINDOW_MS = 30_000

/**
 * How long to keep trying to undo a request. The time is long because a client may resend the original
 * request after it reconnects.
 */
const UNDO_RETRY_WINDOW_MS = 300_000

/** The semaphore or latch that a request operates on. */
export interface RequestTarget {
  /** The word that error messages use for the semaphore or latch. It also selects how a request is undone. */
  readonly noun: 'Semaphore' | 'Latch'
  /** The name under which the engine stores the semaphore or latch. */
  readonly name: string
  /** The name as the caller gave it. */
  readonly displayName: string
  /**
   * Describes the data that this semaphore or latch expects in the store, for the message of a
   * `WrongTypeError`. The default description is "a whole number".
   */
  readonly expected?: string
}

/** The fields that identify a request in an operation. */
export interface RequestIdentity {
  readonly name: string
  readonly request: string
  readonly requestMs: number
}

/** Creates a request with a unique id. */
export function newRequest(runtime: CallRuntime, { name }: RequestTarget): RequestIdentity {
  return { name, request: runtime.newOwner(), requestMs: REQUEST_TTL_MS }
}

/** Sends a request once. */
export type Send<R> = (delivery: Delivery, options: CommandOptions) => Promise<R>

/** A request that is resent until it gets a reply, for as long as a duplicate is harmless. */
export class RetriedRequest<R> {
  /** Whether the server may have applied the request although no reply arrived. */
  outcomeUnknown = false
  readonly #runtime: CallRuntime
  readonly #send: Send<R>
  readonly #idempotent: boolean
  #resendUntilMs = Infinity
  #lastDelivery: Delivery | undefined

  /**
   * Creates the request without sending it. Resending normally stops before the server forgets the request
   * ID. Set `idempotent` to resend without that limit, if applying the request twice is harmless.
   */
  constructor(runtime: CallRuntime, send: Send<R>, idempotent = false) {
    this.#runtime = runtime
    this.#send = send
    this.#idempotent = idempotent
  }

  /**
   * Retries until the request is answered or `retryUntilMs` is reached. A stall of the process postpones that, up to
   * `limitMs`, and so does an attempt that is advancing.
   * @throws EngineError
   */
  sendUntil(retryUntilMs: number, keepAlive: boolean, limitMs: number = Infinity): Promise<R> {
    const { commands } = this.#runtime
    const getLimitMs = (): number => Math.min(limitMs, this.#resendUntilMs)
    return retry(commands, {
      attempt: (deadlineMs) => this.#sendOnce(deadlineMs, getLimitMs(), keepAlive),
      deadlineMs: retryUntilMs,
      shouldRetry: (error, atMs) => !this.#runtime.closed && atMs < getLimitMs() && isRetryable(error),
      keepAlive,
    })
  }

  /** Goes on in the background after {@link sendUntil} has failed, unless a slow server answers after all. */
  async resumeUntil(retryUntilMs: number): Promise<void> {
    if ((await this.#lastDelivery?.awaitLateReply?.()) !== true) await this.sendUntil(retryUntilMs, false)
  }

  async #sendOnce(retryUntilMs: number, limitMs: number, keepAlive: boolean): Promise<R> {
    const { clock, commands } = this.#runtime
    const delivery = (this.#lastDelivery = newDelivery())
    if (clock.now() >= this.#resendUntilMs)
      throw new EngineError('The request got no reply, and it is too late to resend it safely', {
        kind: 'refused',
        outcome: 'unknown',
      })
    const stepLimitMs = Math.min(limitMs, this.#idempotent ? Infinity : clock.now() + RESEND_WINDOW_MS)
    try {
      return await this.#send(delivery, {
        deadlineMs: Math.min(retryUntilMs, limitMs, clock.now() + commands.timeoutMs),
        limitMs: Math.min(retryUntilMs, stepLimitMs),
        stepLimitMs,
        keepAlive,
      })
    } catch (error) {
      this.#recordFailure(delivery, error)
      throw toEngineError(error)
    }
  }

  #recordFailure(delivery: Delivery, error: unknown): void {
    if (delivery.sends === 0 || !maybeApplied(error)) return
    this.outcomeUnknown = true
    if (this.#resendUntilMs === Infinity && !this.#idempotent)
      this.#resendUntilMs = delivery.firstSentAtMs + RESEND_WINDOW_MS
  }
}

type CounterOperation = Exclude<
  SemaphoreOperation | PermitsOperation | LatchOperation,
  { readonly op: 'permits.renew' }
>

/** An operation that changes a counter under a request id. */
export type Change = Extract<CounterOperation, { readonly request: string }>

/** The replies to an operation that do not become errors. */
export type Answer<O extends CounterOperation> = Exclude<
  ReplyOf<O>,
  { readonly outcome: 'wrongType' | 'dead' }
>

interface Request<O> {
  readonly operation: O
  /** Called before each attempt. */
  readonly onSend?: (delivery: Delivery) => void
}

/**
 * Requests a change that is applied at most once. If the outcome is unknown, it is undone in the background:
 * that reverts what it can, and makes the server refuse late duplicates of the request.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function requestChange<O extends Change>(
  runtime: CallRuntime,
  target: RequestTarget,
  { operation, onSend }: Request<O>,
): Promise<Answer<O>> {
  const { clock, commands } = runtime
  if (runtime.closed) throw new ClosedError(target.displayName)
  const retriedRequest = new RetriedRequest(runtime, (delivery, options) => {
    onSend?.(delivery)
    return commands.send(operation, delivery, options)
  })
  runtime.beginRelease()
  try {
    return checkReply(target, await retriedRequest.sendUntil(clock.now() + commands.timeoutMs, true))
  } catch (error) {
    if (!(error instanceof EngineError)) throw error
    if (retriedRequest.outcomeUnknown) undoInBackground(runtime, target, operation.request)
    throw toUnavailableError(error, target.displayName, target.noun)
  } finally {
    runtime.endRelease()
  }
}

/**
 * Reverts, in the background, a request that the server may have applied although no reply arrived. It also
 * makes the server refuse delayed copies of that request.
 */
export function undoInBackground(runtime: CallRuntime, target: RequestTarget, request: string): void {
  const undo =
    target.noun === 'Latch'
      ? ({ op: 'latch.cancel', name: target.name, request, requestMs: REQUEST_TTL_MS } as const)
      : endOperation(target, request)
  const send: Send<unknown> = (delivery, options) => runtime.commands.send(undo, delivery, options)
  runtime.compensations.background(
    target.displayName,
    'A request has an unknown outcome; undoing it in the background',
    () =>
      new RetriedRequest(runtime, send, true).sendUntil(runtime.clock.now() + UNDO_RETRY_WINDOW_MS, false),
  )
}

/**
 * Builds the operation that releases a semaphore's permits. If `permits` is 0, it instead cancels the original
 * request, and undoes any change that the request made.
 */
export function endOperation({ name }: RequestTarget, request: string, permits = 0): SemaphoreEnd {
  return { op: 'semaphore.end', name, request, permits, requestMs: REQUEST_TTL_MS }
}

/**
 * Runs a read-only request, retrying for at most `commandTimeout`.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function queryTarget<O extends CounterOperation>(
  runtime: CallRuntime,
  target: RequestTarget,
  { operation, onSend }: Request<O>,
): Promise<Answer<O>> {
  const { displayName, noun } = target
  if (runtime.closed) throw new ClosedError(displayName)
  return checkReply(target, await runtime.commands.query(operation, displayName, { noun, onSend }))
}

/** Creates the error for a semaphore or latch whose key in the store contains data of another type. */
export function createWrongTypeError(
  { noun, name, displayName, expected }: RequestTarget,
  { found }: WrongTypeReply,
): WrongTypeError {
  if (found !== undefined) return new WrongTypeError(displayName, name, { found })
  return new WrongTypeError(displayName, name, expected ?? `a ${noun.toLowerCase()} (a whole number)`)
}

function checkReply<R extends { readonly outcome: string }>(
  target: RequestTarget,
  reply: R,
): Exclude<R, { readonly outcome: 'wrongType' | 'dead' }> {
  if (reply.outcome === 'wrongType') throw createWrongTypeError(target, reply as WrongTypeReply)
  if (reply.outcome === 'dead')
    throw new EngineError('The request had already been cancelled', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  return reply as Exclude<R, { readonly outcome: 'wrongType' | 'dead' }>
}
