import { pause, type Clock, type Timer } from '../../util/clock.js'
import {
  abandon,
  EngineError,
  givenUp,
  newDelivery,
  type Delivery,
  type Engine,
  type Hint,
  type Subscription,
  type Topic,
} from '../../engine/engine.js'
import type { Operation, ReplyOf } from '../../engine/operations.js'
import { isError } from '../../util/errors.js'
import { Deadlines, graceFor, type Waiting } from './deadlines.js'
import type { Interrupt } from './interrupt.js'
import { contested, amongNeighbours, inTurn } from './sibling-instances.js'
import { retry } from './retry.js'
import { located, unavailable, worthRetrying } from './failures.js'

/** How long to wait for a command's reply, and what ends the wait early. */
export interface CommandTerms {
  /** Monotonic time at which the caller stops waiting. */
  readonly deadlineMs: number
  /** Whether waiting for the reply keeps the process alive. */
  readonly keepAlive: boolean
  /** Ends the waiting early. */
  readonly interrupt?: Interrupt | undefined
}

/** The terms of a command whose reply is still useful after the caller has stopped waiting. */
export interface LateTerms<R> extends CommandTerms {
  /** Gets the answer, if it comes after the command was given up. */
  readonly onLate?: ((reply: R) => void) | undefined
}

/** Sends operations, each with a deadline of our own: the client's settings are not relied on. */
export class Commands implements Pick<Engine, 'subscribe' | 'audience'> {
  readonly engine: Engine
  readonly clock: Clock
  readonly timeoutMs: number
  /** The deadlines of commands in flight. A command whose deadline is out of order uses its own timer. */
  readonly deadlines: Deadlines
  readonly #silence = new Silence()
  #reached = false
  #closed = false

  constructor(engine: Engine, clock: Clock, timeoutMs: number) {
    this.engine = engine
    this.clock = clock
    this.timeoutMs = timeoutMs
    this.deadlines = new Deadlines(clock)
  }

  /**
   * Sends an operation once. It is abandoned at the deadline or on interruption; `delivery` records whether
   * it was sent.
   */
  send<O extends Operation>(
    operation: O,
    delivery: Delivery,
    terms: LateTerms<ReplyOf<O>>,
  ): Promise<ReplyOf<O>> {
    if (terms.interrupt?.fired === true) {
      abandon(delivery)
      return Promise.reject(asError(terms.interrupt.reason))
    }
    // Send first, so that the server works while we do the bookkeeping.
    const name = contested(this, operation)
    const execution =
      name === undefined
        ? this.engine.execute(operation, delivery)
        : this.#executeInTurn(name, operation, delivery)
    return new Command<ReplyOf<O>>(this, delivery, terms).settledBy(execution)
  }

  /** Subscribes to releases, and takes turns with other subscribed `Holdfast` instances of this process. */
  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription {
    return amongNeighbours({ name: topic.name, who: this }, this.engine.subscribe(topic, listener))
  }

  /** The number of connections subscribed to the topic; undefined if unknown. */
  async audience(topic: Topic): Promise<number | undefined> {
    return this.engine.audience?.(topic)
  }

  /**
   * Retries an idempotent operation until it is answered, for at most one command time-out.
   * @throws UnavailableError
   */
  ask<O extends Operation>(operation: O, lock: string): Promise<ReplyOf<O>> {
    return this.untilAnswered((delivery, terms) => this.send(operation, delivery, terms), lock)
  }

  /** Like {@link ask}, for a caller that sends by itself. `noun` names the kind of object in the error. */
  async untilAnswered<R>(
    send: (delivery: Delivery, terms: CommandTerms) => Promise<R>,
    lock: string,
    noun?: string,
  ): Promise<R> {
    const deadlineMs = this.clock.now() + this.timeoutMs
    const terms = { deadlineMs, keepAlive: true }
    try {
      return await retry(this, {
        attempt: () => send(newDelivery(), terms),
        goesOn: (error, atMs) => !this.#closed && worthRetrying(error) && atMs < deadlineMs,
        keepAlive: true,
      })
    } catch (error) {
      throw unavailable(error, lock, noun)
    }
  }

  /** Stops retrying, and leaves no timer after the last command. */
  close(): void {
    this.#closed = true
    this.deadlines.close()
  }

  #executeInTurn<O extends Operation>(name: string, operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    return inTurn<ReplyOf<O>>({
      name,
      who: this,
      run: () => (delivery.abandoned ? Promise.reject(givenUp()) : this.engine.execute(operation, delivery)),
      isGrant: (reply) => 'outcome' in reply && reply.outcome === 'granted',
    })
  }

  /** Whether the store has ever answered, either a command or `Holdfast.connect`. */
  get reached(): boolean {
    return this.#reached
  }

  /** Records that the store has answered. */
  markReached(): void {
    this.#reached = true
  }

  /** Records that the engine responded, with a reply or an error. */
  heard(): void {
    this.#silence.end()
  }

  /** The error for a command whose deadline has passed. */
  unanswered(delivery: Delivery): EngineError {
    if (delivery.sends === 0) return noConnection()
    const silentMs = this.#silence.note(delivery.lastSentAtMs, this.clock.now())
    if (silentMs === undefined || this.engine.connected !== true) return noAnswer('')
    this.engine.reopen?.()
    // This is the symptom of a silently dead connection, which the client does not drop by itself.
    return noAnswer(`: the client is connected, but silent for ${String(Math.round(silentMs / 1_000))} s`)
  }

  /** Waits. */
  pause(ms: number, keepAlive: boolean): Promise<void> {
    return pause(this.clock, ms, keepAlive)
  }
}

/** A command under way: it ends with the reply, at its deadline, or when it is interrupted. */
class Command<R> implements Waiting {
  before: Waiting | undefined = undefined
  after: Waiting | undefined = undefined
  readonly #delivery: Delivery
  readonly #terms: LateTerms<R>
  readonly #commands: Commands
  #timer: Timer | undefined
  #open = true
  #reject: ((error: Error) => void) | undefined

  constructor(commands: Commands, delivery: Delivery, terms: LateTerms<R>) {
    const { clock, deadlines } = commands
    const { deadlineMs, keepAlive, interrupt } = terms
    this.#delivery = delivery
    this.#terms = terms
    this.#commands = commands
    if (deadlines.fits(deadlineMs)) deadlines.add(this)
    else
      this.#timer = clock.setTimer(
        () => {
          const graceMs = graceFor(deadlineMs, clock.now())
          if (graceMs === 0) this.onDeadline()
          else
            this.#timer = clock.setTimer(
              () => {
                this.onDeadline()
              },
              graceMs,
              keepAlive,
            )
        },
        deadlineMs - clock.now(),
        keepAlive,
      )
    interrupt?.listen(this.#onInterrupt)
  }

  get deadlineMs(): number {
    return this.#terms.deadlineMs
  }

  get keepAlive(): boolean {
    return this.#terms.keepAlive
  }

  /** Settles with the execution's result, unless the command times out or is interrupted first. */
  settledBy(execution: Promise<R>): Promise<R> {
    return new Promise((resolve, reject) => {
      this.#reject = reject
      execution.then(
        (reply) => {
          this.#commands.heard()
          this.#commands.markReached()
          if (this.#close()) resolve(reply)
          else this.#terms.onLate?.(reply)
        },
        (error: unknown) => {
          if (!this.#delivery.abandoned) this.#commands.heard()
          if (this.#close()) reject(located(asError(error), this.#commands.engine))
        },
      )
    })
  }

  onDeadline(): void {
    this.#giveUp(located(this.#commands.unanswered(this.#delivery), this.#commands.engine))
  }

  readonly #onInterrupt = (reason: unknown): void => {
    this.#giveUp(asError(reason))
  }

  #giveUp(error: Error): void {
    if (!this.#close()) return
    abandon(this.#delivery)
    this.#reject?.(error)
  }

  #close(): boolean {
    if (!this.#open) return false
    this.#open = false
    this.#terms.interrupt?.ignore(this.#onInterrupt)
    if (this.#timer !== undefined) this.#timer.cancel()
    else this.#commands.deadlines.remove(this)
    return true
  }
}

/** This many consecutive unanswered commands are unlikely to be a coincidence. */
const SEVERAL = 3

/** Tracks how long an engine has left all commands unanswered. */
class Silence {
  /** Commands in a row without an answer; those that were under way together count as one. */
  #unanswered = 0
  #sinceMs = 0
  #givenUpAtMs = -Infinity

  /** Records a reply. Called for every command, so it must be cheap. */
  end(): void {
    this.#unanswered = 0
  }

  /** Records a command that timed out. After several in a row, returns how long the silence has lasted. */
  note(sentAtMs: number, nowMs: number): number | undefined {
    if (this.#unanswered === 0) this.#sinceMs = sentAtMs
    if (this.#unanswered === 0 || sentAtMs >= this.#givenUpAtMs) {
      this.#unanswered += 1
      this.#givenUpAtMs = nowMs
    }
    return this.#unanswered < SEVERAL ? undefined : nowMs - this.#sinceMs
  }
}

/** A caller's abort reason may be anything; the call itself rejects with it unchanged. */
function asError(error: unknown): Error {
  return isError(error) ? error : new Error('interrupted', { cause: error })
}

function noAnswer(how: string): EngineError {
  return new EngineError(`No answer in time${how}`, { kind: 'unavailable', outcome: 'unknown' })
}

function noConnection(): EngineError {
  return new EngineError('No connection in time', { kind: 'unavailable', outcome: 'not-applied' })
}
