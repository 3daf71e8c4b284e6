import { beginWait } from '../commands/call-events.ts'
import { attempt, leaseMsOf } from './attempt.ts'
import { Busy, type LockCall } from '../waiting/lock-call.ts'
import { RetryDelays } from '../commands/retry.ts'
import type { LockQueue } from '../waiting/lock-queue.ts'
import type { HeldLease } from '../hold/lease.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import { throwIfFinal } from '../waiting/outage.ts'
import { sleep } from '../commands/sleep.ts'

/**
 * Defines how to try to acquire one kind of lock, and how to update this process's queue of waiters after a
 * success. `G` is the result of a successful attempt, such as a lease.
 */
export interface AcquireStrategy<G extends object> {
  /**
   * Makes one attempt. Resolves to `retry` if the attempt should be repeated, for example because the grant
   * had expired on arrival.
   */
  attempt(runtime: LockRuntime, call: LockCall): Promise<G | Busy | 'retry'>
  /**
   * Set for exclusive locks. Callers in this process queue up locally, and only the first one sends attempts
   * to the store. No queue is created while there is only one caller.
   */
  readonly exclusive?: true
  /** Returns the local queue to join. @defaultValue the lock's own queue */
  openQueue?(runtime: LockRuntime, call: LockCall): LockQueue
  /** Notifies the local queue that its first caller (the head) has acquired the lock. */
  onGranted(runtime: LockRuntime, call: LockCall, queue: LockQueue): void
  /** Returns the grant that another local caller has handed off to this call, if any. */
  handedOffGrant?(call: LockCall): G | undefined
}

/** The strategy for locks that have one holder at a time. */
export const EXCLUSIVE_STRATEGY: AcquireStrategy<HeldLease> = {
  attempt,
  exclusive: true,
  onGranted: (runtime, call, queue) => {
    queue.recordGrant(leaseMsOf(runtime, call))
  },
  handedOffGrant: (call) => call.handedOffLease,
}

/**
 * Tries to acquire without queueing, for `waitTime: 0`. Repeats an attempt that returns `retry` until the
 * command timeout has passed.
 */
export async function attemptOnce<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: Pick<AcquireStrategy<G>, 'attempt'>,
): Promise<G | Busy> {
  const { clock, commands } = runtime
  const retryDelays = new RetryDelays()
  for (;;) {
    const result = await strategy.attempt(runtime, call)
    if (result !== 'retry') return result
    const pauseMs = retryDelays.next()
    if (clock.now() + pauseMs >= call.startedMs + commands.timeoutMs) return new Busy(undefined)
    if ((await sleep(call, { clock, ms: pauseMs })) === 'interrupted') throw call.reason
  }
}

/**
 * Queues behind the other callers of this process and waits for the lock. Nearly always there are no other
 * callers and the first attempt succeeds, so that path uses as few promises as possible.
 */
export function waitInQueue<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: AcquireStrategy<G>,
): Promise<G | Busy> {
  if (strategy.exclusive === true && !runtime.queues.has(call.target))
    return awaitFirstAttempt(runtime, call, {
      strategy,
      firstAttempt: strategy.attempt(runtime, call),
    })
  const context = createWaitContext(runtime, call, strategy)
  return context.queue.join(call) ? waitAsHead(context) : waitBehindFirstCaller(context)
}

/** The first attempt of a call that has no other local caller ahead of it. */
export interface FirstAttempt<G extends object> {
  readonly strategy: AcquireStrategy<G>
  readonly firstAttempt: Promise<G | Busy | 'retry'>
}

/** Awaits the first attempt of a lock's only caller. If it succeeds, no queue is needed. */
export function awaitFirstAttempt<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { strategy, firstAttempt }: FirstAttempt<G>,
): Promise<G | Busy> {
  // The acquire command has already been sent. Registering the caller only now lets this work overlap with
  // the network round trip.
  runtime.queues.addSoleCaller(call)
  return firstAttempt.then(
    (result) => {
      if (!isAcquired(result)) return joinAfterAttempt(runtime, call, { strategy, outcome: { result } })
      const queue = runtime.queues.removeSoleCaller(call)
      if (queue === undefined) return result
      strategy.onGranted(runtime, call, queue)
      queue.leave(call)
      return result
    },
    (error: unknown) => joinAfterAttempt(runtime, call, { strategy, outcome: { error } }),
  )
}

/** An unsuccessful attempt that a call made before it joined the queue. */
interface FinishedAttempt<G extends object> {
  readonly strategy: AcquireStrategy<G>
  readonly outcome: UnsuccessfulOutcome
}

function createWaitContext<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: AcquireStrategy<G>,
): WaitContext<G> {
  const queue = strategy.openQueue?.(runtime, call) ?? runtime.queues.getOrCreate(call.target, call)
  return { runtime, call, queue, strategy, firstAttemptAtMs: call.startedMs }
}

function isAcquired<G extends object>(result: G | Busy | string): result is G {
  return typeof result === 'object' && !(result instanceof Busy)
}

/**
 * Waits for a shared lock. While there is no queue, callers try concurrently, and queue only if their attempt
 * fails.
 */
export function waitForSharedLock<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: AcquireStrategy<G>,
): Promise<G | Busy> {
  return runtime.queues.has(call.target)
    ? waitInQueue(runtime, call, strategy)
    : attemptThenQueue(runtime, call, strategy)
}

/** Tries without queueing, and joins the queue if that fails. */
export function attemptThenQueue<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: AcquireStrategy<G>,
): Promise<G | Busy> {
  return strategy.attempt(runtime, call).then(
    (result) =>
      isAcquired(result) ? result : joinAfterAttempt(runtime, call, { strategy, outcome: { result } }),
    (error: unknown) => {
      throwIfFinal(call, error)
      return joinAfterAttempt(runtime, call, { strategy, outcome: { error } })
    },
  )
}

/** Joins the queue after an unsuccessful attempt, and continues waiting there. */
function joinAfterAttempt<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { strategy, outcome }: FinishedAttempt<G>,
): Promise<G | Busy> {
  const context = createWaitContext(runtime, call, strategy)
  const { queue } = context
  // If a second caller arrived while this call's attempt was in flight, that caller created the queue and put
  // this call at its front.
  if (queue.has(call)) return waitAsHead(context, outcome)
  // `join` returns true if this call is first in the queue. Record the failed attempt in the queue, which
  // makes the queue subscribe to release notifications. The call tries again once the subscription is active,
  // in case the lock was released in the meantime.
  if (queue.join(call)) {
    queue.beginAttempt()
    return waitAsHead(context, outcome)
  }
  return waitBehindFirstCaller(context)
}

async function waitBehindFirstCaller<G extends object>(context: WaitContext<G>): Promise<G | Busy> {
  const { runtime, call, queue } = context
  beginWait(runtime, call)
  if ((await queue.waitForTurn(call)) === 'turn') {
    call.recordTurn()
    if (queue.has(call)) return waitAsHead({ ...context, firstAttemptAtMs: 0 })
    return attemptThenQueue(runtime, call, context.strategy)
  }
  // This call is giving up. A holder in this process may be waiting to hand the lock to it, so notify that
  // holder that no hand-off took place.
  call.takePreviousHolder()?.settle('not-replaced')
  queue.leave(call)
  return endWait(context)
}

function attemptAsHead<G extends object>(context: WaitContext<G>): Promise<G | Busy | 'retry'> {
  const { runtime, call, queue, strategy } = context
  queue.beginAttempt()
  return strategy.attempt(runtime, call).then((result) => {
    if (isAcquired(result)) {
      queue.checkForMissedRelease(undefined)
      strategy.onGranted(runtime, call, queue)
    }
    return result
  })
}

interface WaitContext<G extends object> {
  readonly runtime: LockRuntime
  readonly call: LockCall
  readonly queue: LockQueue
  readonly strategy: AcquireStrategy<G>
  /** The start time of the attempt that the call made before it joined the queue. */
  readonly firstAttemptAtMs: number
}

type UnsuccessfulOutcome = { readonly result: Busy | 'retry' } | { readonly error: unknown }

/**
 * Runs the wait loop of the first caller in the local queue. That caller tries to acquire the lock,
 * subscribes to release notifications, and then alternates between trying and sleeping. `firstOutcome` is the
 * outcome of an attempt that the call has already made.
 */
async function waitAsHead<G extends object>(
  context: WaitContext<G>,
  firstOutcome?: UnsuccessfulOutcome,
): Promise<G | Busy> {
  const { call, queue, strategy } = context
  try {
    for (let outcome = firstOutcome; ; outcome = undefined) {
      const handedOffGrant = strategy.handedOffGrant?.(call)
      if (handedOffGrant !== undefined) return handedOffGrant
      if (queue.attemptDue || outcome !== undefined) {
        const result = await runAttemptStep(context, outcome)
        if (isAcquired<G>(result)) return result
        if (result === 'ended' || call.overdue) return endWait(context)
        if (queue.attemptDue) continue
      }
      if (!(await queue.sleep(call))) return endWait(context)
    }
  } finally {
    call.takePreviousHolder()?.settle('not-replaced')
    queue.leave(call)
  }
}

/**
 * Makes one attempt and records its result in the local queue. If `outcome` is given, records that outcome
 * instead of making an attempt. Waits for a backoff delay after an error.
 * @throws the attempt's error, if it is not retryable or the outage has lasted too long
 */
async function runAttemptStep<G extends object>(
  context: WaitContext<G>,
  outcome: UnsuccessfulOutcome | undefined,
): Promise<G | 'continue' | 'ended'> {
  const { runtime, call, queue } = context
  const startedAtMs = outcome === undefined ? runtime.clock.now() : context.firstAttemptAtMs
  try {
    if (outcome !== undefined && 'error' in outcome) throw outcome.error
    const result = outcome === undefined ? await attemptAsHead(context) : outcome.result
    if (isAcquired<G>(result)) return result
    if (result instanceof Busy) {
      recordBusy(context, result)
      return 'continue'
    }
    queue.recordLateGrant()
  } catch (error) {
    queue.recordFailure({ call, error, startedAtMs })
  }
  return (await queue.backOff(call)) ? 'continue' : 'ended'
}

function recordBusy({ runtime, call, queue }: WaitContext<object>, result: Busy): void {
  const holder = result.blocker?.holder
  // Most holders that a waiter sees from the waitlist are gone before a message could name them.
  const mayLast = result.ahead === undefined || (call.lastBlocker?.holder ?? holder) === holder
  beginWait(runtime, call, result.blocker)
  call.lastBlocker = result.blocker
  queue.recordBusy(result)
  if (mayLast && queue.waitsForHolder) runtime.holderInfoCache.prefetch(holder)
}

/**
 * Returns the result of a call that stops waiting. The result is a lease if another caller in this process
 * has already handed the lock to this call, and otherwise `Busy`. Throws if the call was aborted or its last
 * attempt failed with an error.
 */
function endWait<G extends object>({ call, queue, strategy }: WaitContext<G>): G | Busy {
  const handedOffGrant = strategy.handedOffGrant?.(call)
  if (handedOffGrant !== undefined) return handedOffGrant
  queue.throwIfFailed(call)
  return call.lastBlocker === undefined
    ? (queue.lastRefusal ?? new Busy(undefined))
    : new Busy(call.lastBlocker)
}
