import { beginWait } from '../commands/call-events.js'
import { attempt, leaseMsOf } from './attempt.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import { RetryDelays } from '../commands/retry.js'
import type { LockQueue } from '../waiting/lock-queue.js'
import type { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { throwIfFinal } from '../waiting/outage.js'
import { sleep } from '../commands/sleep.js'

/** How a call attempts to get its grant (`G`), and how its success affects the queue. */
export interface AcquireStrategy<G extends object> {
  /**
   * One attempt. `again` means that a retry may do better, for example after a grant that had expired.
   * For most locks this is the `attempt` of {@link EXCLUSIVE_STRATEGY}.
   */
  attempt(runtime: LockRuntime, call: LockCall): Promise<G | Busy | 'retry'>
  /** Only one caller at a time asks the engine, so a lone caller needs no queue. */
  readonly exclusive?: true
  /** The queue to join. @defaultValue the lock's own queue */
  openQueue?(runtime: LockRuntime, call: LockCall): LockQueue
  /** Notifies the queue that its head got the grant. */
  onGranted(runtime: LockRuntime, call: LockCall, queue: LockQueue): void
  /** Called when another local caller got a shared lock, so that this call may try at once. */
  onAdmitted?(call: LockCall): void
  /** The grant that another caller of this process has handed to this call, if any. */
  handedOffGrant?(call: LockCall): G | undefined
}

/** Attempts of locks with one holder at a time. */
export const EXCLUSIVE_STRATEGY: AcquireStrategy<HeldLease> = {
  attempt,
  exclusive: true,
  onGranted: (runtime, call, queue) => {
    queue.recordGrant(leaseMsOf(runtime, call))
  },
  handedOffGrant: (call) => call.handedOffLease,
}

/** One attempt, without queueing; a grant without validity left does not count as one. */
export async function attemptOnce<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  strategy: Pick<AcquireStrategy<G>, 'attempt'>,
): Promise<G | Busy> {
  const { clock, commands } = runtime
  const pauses = new RetryDelays()
  for (;;) {
    const result = await strategy.attempt(runtime, call)
    if (result !== 'retry') return result
    const pauseMs = pauses.next()
    if (clock.now() + pauseMs >= call.startedMs + commands.timeoutMs) return new Busy(undefined)
    if ((await sleep(call, { clock, ms: pauseMs })) === 'interrupted') throw call.reason
  }
}

/**
 * Queues behind the other callers of this process and waits for the lock. Nearly always there are none and
 * the first attempt succeeds, so that path uses as few promises as possible.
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
  return context.queue.join(call) ? waitAsHead(context) : waitBehindHead(context)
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
  // Still synchronous, but after the send, so that it overlaps with the server's work.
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

/** An attempt that was made before there was a queue. */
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

/** Queues up with an attempt made already. */
function joinAfterAttempt<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { strategy, outcome }: FinishedAttempt<G>,
): Promise<G | Busy> {
  const context = createWaitContext(runtime, call, strategy)
  const { queue } = context
  // A queue that formed behind a lone caller already has it as its head.
  if (queue.has(call)) return waitAsHead(context, outcome)
  // Call `ask` before the outcome is judged: a hint that arrived during the attempt had no queue to reach.
  if (queue.join(call)) {
    queue.beginAttempt()
    return waitAsHead(context, outcome)
  }
  return waitBehindHead(context)
}

async function waitBehindHead<G extends object>(context: WaitContext<G>): Promise<G | Busy> {
  const { runtime, call, queue } = context
  beginWait(runtime, call)
  if ((await queue.waitForTurn(call)) === 'turn') {
    if (queue.has(call)) return waitAsHead({ ...context, firstAttemptAtMs: 0 })
    context.strategy.onAdmitted?.(call)
    return attemptThenQueue(runtime, call, context.strategy)
  }
  // As in `lead`: a holder that offered this call a hand-off is waiting for the outcome.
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
  readonly firstAttemptAtMs: number
}

type UnsuccessfulOutcome = { readonly result: Busy | 'retry' } | { readonly error: unknown }

/**
 * The loop of the queue's head: attempt, subscribe, attempt, sleep, and so on. `first` is the outcome of an
 * attempt already made.
 */
async function waitAsHead<G extends object>(
  context: WaitContext<G>,
  firstOutcome?: UnsuccessfulOutcome,
): Promise<G | Busy> {
  const { call, queue, strategy } = context
  try {
    for (let outcome = firstOutcome; ; outcome = undefined) {
      const handedOff = strategy.handedOffGrant?.(call)
      if (handedOff !== undefined) return handedOff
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
 * Makes an attempt, unless `outcome` is given, and updates the queue with the result.
 * @throws if a retry is pointless, or the time for retrying is up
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
  runtime.acquaintances.meet(result.blocker?.holder)
  beginWait(runtime, call, result.blocker)
  call.recordBlocker(result.blocker)
  queue.recordBusy(result)
}

/**
 * Ends the wait. A lease that was handed over meanwhile still goes to the caller. Otherwise the last attempt
 * decides between `Busy` and an error.
 */
function endWait<G extends object>({ call, queue, strategy }: WaitContext<G>): G | Busy {
  const handedOff = strategy.handedOffGrant?.(call)
  if (handedOff !== undefined) return handedOff
  queue.throwIfFailed(call)
  return new Busy(call.lastBlocker)
}
