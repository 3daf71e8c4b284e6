import { randomInt } from 'node:crypto'
import type { CommandOptions } from '../commands/commands.ts'
import { abandonedError, EngineError, newDelivery } from '../../engine/engine.ts'
import type { CountReply, LatchSet, ReplyOf, LatchInspect } from '../../engine/operations.ts'
import { RELEASE_REQUEST_TTL_MS, releaseRequestNameOf } from '../../engine/operations/latch.ts'
import type { CallRuntime } from '../commands/call-runtime.ts'
import { toEngineError } from '../commands/failures.ts'
import type { Interrupt } from '../commands/interrupt.ts'
import {
  createWrongTypeError,
  newRequest,
  RetriedRequest,
  undoInBackground,
  type RequestTarget,
} from '../commands/request.ts'
import type { Target } from '../targets/target.ts'

/** The ID of no request. The IDs of requests are higher. */
export const NO_REQUEST = 1
const MAX_ID = 2 ** 48

/** When a caller stops waiting for its command. */
export interface Limits {
  readonly interrupt: Interrupt
  readonly deadlineMs: number
}

/**
 * The ID of the last release request for a lock. It is stored as the count of a latch, because every store has
 * latches, with a TTL, notifications and protection from duplicate commands.
 */
export class RequestRecord {
  readonly #runtime: CallRuntime
  readonly #latch: RequestTarget

  constructor(runtime: CallRuntime, { name, displayName }: Target) {
    this.#runtime = runtime
    this.#latch = {
      noun: 'Latch',
      name: releaseRequestNameOf(name),
      displayName,
      expected: 'a release request',
    }
  }

  /** The name of the latch. */
  get name(): string {
    return this.#latch.name
  }

  /** Makes a request, at most once, and returns its ID. @throws EngineError, WrongTypeError */
  async write(limits: Limits): Promise<number> {
    const id = randomInt(NO_REQUEST + 1, MAX_ID)
    await this.#send({ ...this.#setOperation(id), overwrites: true }, limits)
    return id
  }

  /** Returns the current ID. @throws EngineError, WrongTypeError */
  async read(limits: Limits): Promise<number> {
    return idOf(await this.#send({ op: 'latch.inspect', name: this.name }, limits))
  }

  /**
   * Reads the current ID for listeners, without retries and without keeping the process alive. If the store can watch
   * only what exists, creates a missing record and reads again, which sets the watch.
   */
  async poll(): Promise<number> {
    const { clock, commands } = this.#runtime
    const options = (): CommandOptions => ({
      deadlineMs: clock.now() + commands.timeoutMs,
      stepLimitMs: Infinity,
      keepAlive: false,
    })
    const inspect: LatchInspect = { op: 'latch.inspect', name: this.name }
    const reply = await commands.send(inspect, newDelivery(), options())
    if (reply.outcome !== 'missing' || commands.engine.traits.watchesOnlyExisting !== true) return idOf(reply)
    await commands.send(this.#setOperation(NO_REQUEST), newDelivery(), options())
    return idOf(await commands.send(inspect, newDelivery(), options()))
  }

  #setOperation(count: number): LatchSet {
    return {
      op: 'latch.set',
      ...newRequest(this.#runtime, this.#latch),
      count,
      ttlMs: RELEASE_REQUEST_TTL_MS,
    }
  }

  /**
   * Retries a command. An interruption only prevents further attempts: if the one in flight were abandoned, it could
   * overtake the command of this process's next call, and stop that call.
   */
  async #send<O extends LatchSet | LatchInspect>(
    operation: O,
    { interrupt, deadlineMs }: Limits,
  ): Promise<ReplyOf<O>> {
    const runtime = this.#runtime
    const startedAtMs = runtime.clock.now()
    const onFailure = (error: unknown): never => {
      runtime.waitMonitor.recordFailure(this.#latch.displayName, error, startedAtMs)
      throw error
    }
    const request = new RetriedRequest(
      runtime,
      (delivery, options) =>
        interrupt.fired
          ? Promise.reject(abandonedError())
          : runtime.commands.send(operation, delivery, options).catch(onFailure),
      operation.op === 'latch.inspect',
    )
    const limitMs = Math.max(deadlineMs, interrupt.wholeCall?.deadlineMs ?? Infinity)
    runtime.beginRelease()
    try {
      const reply = await request.sendUntil(deadlineMs, true, limitMs).catch((error: unknown) => {
        throw this.#giveUp(operation, toEngineError(error), request.outcomeUnknown)
      })
      if (reply.outcome === 'wrongType') throw createWrongTypeError(this.#latch, reply)
      return reply
    } finally {
      runtime.endRelease()
    }
  }

  /** Makes the store refuse late copies of a request that got no reply, and returns the error for the caller. */
  #giveUp(
    operation: LatchSet | LatchInspect,
    { message, kind, cause }: EngineError,
    wasSent: boolean,
  ): EngineError {
    if (operation.op === 'latch.inspect' || !wasSent)
      return new EngineError(message, { kind, cause, outcome: 'not-applied' })
    undoInBackground(this.#runtime, this.#latch, operation.request)
    return new EngineError(message, { kind, cause, outcome: 'unknown' })
  }
}

function idOf(reply: CountReply): number {
  return reply.outcome === 'counted' ? reply.count : NO_REQUEST
}
