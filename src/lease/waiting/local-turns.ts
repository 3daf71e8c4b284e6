/**
 * Local hand-off: when the last lease of an owner ends and other callers of this process wait for the same lock, it
 * goes to the next one without being free in between.
 *
 * Where both are kept alive by the watchdog, the next one takes over the owner in the engine, with its deadline and its
 * renewal, and no command is sent. Otherwise one command puts a new owner in the place of the old one, with a time, and
 * a fencing token, of its own. Everyone who was in line at the first such turn gets one, as long as the turns do not
 * take too long; then the lock is released, and other processes go first.
 */
import type { ReleaseOutcome } from '../../diagnostics.js'
import type { NextCaller } from '../hold/hold-runtime.js'
import type { Hold } from '../hold/hold.js'
import { HeldLease } from '../hold/lease.js'
import { endHold } from '../hold/release.js'
import { typeOf } from '../targets/target.js'
import type { LockCall } from './lock-call.js'
import type { LockQueue } from './lock-queue.js'
import type { LockRuntime } from './lock-runtime.js'

/** After this time other processes are to have their turn, however short the line is. */
const LONGEST_MS = 10

/** So many turns follow each other where nobody else waits: then the process may attend to other things. */
const TURNS_ALONE = 64

/** Turns that callers of one process take one after the other, while nobody else can have the lock. */
export class LocalTurns {
  #left: number
  readonly #untilMs: number

  /** One for each who waits, or more if nobody else does. The first begins when the lock was granted. */
  constructor(waiting: number, grantedAtMs: number, alone: boolean) {
    this.#left = alone ? Math.max(waiting, TURNS_ALONE) : waiting
    this.#untilMs = grantedAtMs + LONGEST_MS
  }

  /** Whether there is another one, which begins now. */
  take(nowMs: number): boolean {
    if (this.#left === 0 || nowMs >= this.#untilMs) return false
    this.#left -= 1
    return true
  }
}

/** A holder of this process whose place another caller is to have. */
export interface PreviousHolder {
  readonly owner: string
  /** Called once with what came of it; `unsure`: it may have happened. */
  settle(result: 'passed' | 'kept' | 'unsure'): void
}

/** The next caller of this process for the lock of an owner that ends; undefined: there is none, or it is not its turn. */
export function nextCallerOf(runtime: LockRuntime, hold: Hold): NextCaller | undefined {
  const queue = hold.transferable ? runtime.queues.find(hold.target) : undefined
  const call = queue?.nextTurn(hold, isSettled(hold))
  return queue === undefined || call === undefined ? undefined : new QueuedCaller(runtime, queue, call)
}

/** Whether the engine surely has the owner, once, and nothing more is to be done for it. */
function isSettled(hold: Hold): boolean {
  const { held, doubtful, once, frozen, idle, keepMs } = hold
  return held && !doubtful && once && !frozen && idle && keepMs === 0
}

class QueuedCaller implements NextCaller {
  readonly #runtime: LockRuntime
  readonly #queue: LockQueue
  readonly #call: LockCall

  constructor(runtime: LockRuntime, queue: LockQueue, call: LockCall) {
    this.#runtime = runtime
    this.#queue = queue
    this.#call = call
  }

  fits({ count, remainingMs }: Hold): boolean {
    const { lockWatchdogTimeout } = this.#runtime.settings
    const { target, options } = this.#call
    const tokens = typeOf(target).tokens === true
    const fresh = remainingMs > lockWatchdogTimeout / 2 && remainingMs <= lockWatchdogTimeout
    return !tokens && options.leaseMs === undefined && count === 1 && fresh
  }

  give(hold: Hold): void {
    const { target, options } = this.#call
    const terms = { target, hold, watched: true, maxHoldMs: options.maxHoldMs }
    this.#queue.give(this.#call, new HeldLease(this.#runtime, terms))
  }

  replace(hold: Hold): Promise<ReleaseOutcome> {
    return new Promise((resolve) => {
      const settle: PreviousHolder['settle'] = (result) => {
        if (result === 'passed') resolve('released')
        else
          resolve(
            endHold(this.#runtime, hold).then((outcome) =>
              result === 'unsure' ? doubted(outcome) : outcome,
            ),
          )
      }
      this.#queue.pass(this.#call, { owner: hold.owner, settle })
    })
  }
}

/** The owner may be gone because its place was taken as it should be. */
function doubted(outcome: ReleaseOutcome): ReleaseOutcome {
  return outcome === 'stolen' ? 'unknown' : outcome
}
