import { EngineError, newDelivery, type Delivery } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import { ClosedError, WrongTypeError } from '../../errors.js'
import type { CommandTerms } from './commands.js'
import { retry } from './retry.js'
import { engineError, maybeApplied, unavailable, worthRetrying } from './failures.js'
import type { CallRuntime } from './call-runtime.js'

/** How long the server remembers a request, in order to recognize duplicates. */
export const REQUEST_MS = 60_000
/** How long after the first send a request may be resent. The server is sure to remember it for that long. */
export const RESEND_MS = 30_000

/** How long an undo is retried. Clients may resend in-flight commands after a reconnect. */
const UNDO_MS = 300_000

/** The object that a request is about. */
export interface Subject {
  /** For messages. */
  readonly what: 'Semaphore' | 'Latch'
  /** The base name in the engine. */
  readonly name: string
  /** The name as the caller gave it. */
  readonly title: string
  /** What is expected under the name, for messages. @defaultValue a whole number */
  readonly expected?: string
}

/** The fields that identify a request in an operation. */
export interface Noted {
  readonly name: string
  readonly request: string
  readonly requestMs: number
}

/** Creates a request with a unique id. */
export function newRequest(runtime: CallRuntime, { name }: Subject): Noted {
  return { name, request: runtime.newOwner(), requestMs: REQUEST_MS }
}

/** Sends a request once. */
export type Send<R> = (delivery: Delivery, terms: CommandTerms) => Promise<R>

/** A request that is sent again until it is answered, as long as that is safe. */
export class Repeated<R> {
  /** A copy may have been applied without our knowing. */
  unsure = false
  readonly #runtime: CallRuntime
  readonly #send: Send<R>
  readonly #always: boolean
  #limitMs = Infinity

  /**
   * `always` means that duplicates are harmless at any time, not only while the server remembers the request.
   */
  constructor(runtime: CallRuntime, send: Send<R>, always = false) {
    this.#runtime = runtime
    this.#send = send
    this.#always = always
  }

  /** Retries until the request is answered or `untilMs` is reached. @throws EngineError */
  answer(untilMs: number, keepAlive: boolean): Promise<R> {
    const { commands } = this.#runtime
    const lastMs = (): number => Math.min(untilMs, this.#limitMs)
    return retry(commands, {
      attempt: () => this.#once(lastMs(), keepAlive),
      goesOn: (error, atMs) => !this.#runtime.closed && atMs < lastMs() && worthRetrying(error),
      keepAlive,
    })
  }

  async #once(lastMs: number, keepAlive: boolean): Promise<R> {
    const { clock, commands } = this.#runtime
    const delivery = newDelivery()
    if (clock.now() >= this.#limitMs)
      throw new EngineError('No answer for too long to try again', { kind: 'refused', outcome: 'unknown' })
    try {
      return await this.#send(delivery, {
        deadlineMs: Math.min(lastMs, clock.now() + commands.timeoutMs),
        keepAlive,
      })
    } catch (error) {
      this.#noAnswer(delivery, error)
      throw engineError(error)
    }
  }

  #noAnswer(delivery: Delivery, error: unknown): void {
    if (delivery.sends === 0 || !maybeApplied(error)) return
    this.unsure = true
    if (this.#limitMs === Infinity && !this.#always) this.#limitMs = delivery.firstSentAtMs + RESEND_MS
  }
}

/**
 * Requests a change that is applied at most once. If the outcome is unknown, `undo` runs in the background:
 * it reverts what it can, and makes the server refuse later copies.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function change<R extends { readonly outcome: string }>(
  runtime: CallRuntime,
  subject: Subject,
  request: { readonly send: Send<R>; readonly undo: Send<unknown> },
): Promise<Exclude<R, { readonly outcome: 'foreign' | 'dead' }>> {
  const { clock, commands } = runtime
  if (runtime.closed) throw new ClosedError(subject.title)
  const repeated = new Repeated(runtime, request.send)
  runtime.beginRelease()
  try {
    return accepted(subject, await repeated.answer(clock.now() + commands.timeoutMs, true))
  } catch (error) {
    if (!(error instanceof EngineError)) throw error
    if (repeated.unsure) undo(runtime, subject, request.undo)
    throw failure(subject, error, repeated.unsure)
  } finally {
    runtime.endRelease()
  }
}

/** Takes back in the background what may have been applied, and refuses late copies. */
export function undo(runtime: CallRuntime, subject: Subject, send: Send<unknown>): void {
  runtime.compensations.background(subject.title, 'A request has an unknown outcome and is undone', () =>
    new Repeated(runtime, send, true).answer(runtime.clock.now() + UNDO_MS, false),
  )
}

/**
 * Runs a read, retrying for at most one command time-out.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function ask<R extends { readonly outcome: string }>(
  runtime: CallRuntime,
  subject: Subject,
  send: Send<R>,
): Promise<Exclude<R, { readonly outcome: 'foreign' | 'dead' }>> {
  if (runtime.closed) throw new ClosedError(subject.title)
  return accepted(subject, await runtime.commands.untilAnswered(send, subject.title, subject.what))
}

/** The error that a caller sees. */
function failure(subject: Subject, error: EngineError, unsure: boolean): Error {
  const { message, kind, cause, shortfall } = error
  // The last copy may not have been sent; what matters is whether any of them may have been applied.
  const outcome = unsure ? 'unknown' : error.outcome
  return unavailable(
    new EngineError(message, { kind, outcome, cause, shortfall }),
    subject.title,
    subject.what,
  )
}

/** The error for a name that holds data of another type. */
export function wrongType({ what, name, title, expected }: Subject, { found }: ForeignReply): WrongTypeError {
  if (found !== undefined) return new WrongTypeError(title, name, { found })
  return new WrongTypeError(title, name, expected ?? `a ${what.toLowerCase()} (a whole number)`)
}

function accepted<R extends { readonly outcome: string }>(
  subject: Subject,
  reply: R,
): Exclude<R, { readonly outcome: 'foreign' | 'dead' }> {
  if (reply.outcome === 'foreign') throw wrongType(subject, reply as ForeignReply)
  if (reply.outcome === 'dead')
    throw new EngineError('The request had already been cancelled', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  return reply as Exclude<R, { readonly outcome: 'foreign' | 'dead' }>
}
