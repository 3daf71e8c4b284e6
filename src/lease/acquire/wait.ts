import { beginWait } from '../commands/call-events.js'
import { attempt, leaseMsOf } from './attempt.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import { RetryPauses } from '../commands/retry.js'
import type { LockQueue } from '../waiting/lock-queue.js'
import type { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { throwIfFinal } from '../waiting/outage.js'
import { sleep } from '../commands/sleep.js'

/** How a call attempts to get its grant (`G`), and how its success affects the queue. */
export interface Attempting<G extends object> {
  /**
   * One attempt. `again` means that a retry may do better, for example after a grant that had expired.
   * For most locks this is the `attempt` of {@link EXCLUSIVE}.
   */
  attempt(runtime: LockRuntime, call: LockCall): Promise<G | Busy | 'again'>
  /** Only one caller at a time asks the engine, so a lone caller needs no queue. */
  readonly alone?: true
  /** The queue to join. @defaultValue the lock's own queue */
  queue?(runtime: LockRuntime, call: LockCall): LockQueue
  /** Notifies the queue that its head got the grant. */
  granted(runtime: LockRuntime, call: LockCall, queue: LockQueue): void
  /** Called when another local caller got a shared lock, so that this call may try at once. */
  letIn?(call: LockCall): void
  /** The grant that another caller of this process has handed to this call, if any. */
  handedOver?(call: LockCall): G | undefined
}

/** Attempts of locks with one holder at a time. */
export const EXCLUSIVE: Attempting<HeldLease> = {
  attempt,
  alone: true,
  granted: (runtime, call, queue) => {
    queue.granted(leaseMsOf(runtime, call))
  },
  handedOver: (call) => call.handedOver,
}

/** One attempt, without queueing; a grant without validity left does not count as one. */
export async function attemptOnce<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  attempting: Pick<Attempting<G>, 'attempt'>,
): Promise<G | Busy> {
  const { clock, commands } = runtime
  const pauses = new RetryPauses()
  for (;;) {
    const result = await attempting.attempt(runtime, call)
    if (result !== 'again') return result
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
  attempting: Attempting<G>,
): Promise<G | Busy> {
  if (attempting.alone === true && !runtime.queues.has(call.target))
    return awaitFirst(runtime, call, { attempting, first: attempting.attempt(runtime, call) })
  const attempted = withQueue(runtime, call, attempting)
  return attempted.queue.join(call) ? lead(attempted) : queueUp(attempted)
}

/** The first attempt of a call that has no other local caller ahead of it. */
export interface First<G extends object> {
  readonly attempting: Attempting<G>
  readonly first: Promise<G | Busy | 'again'>
}

/** Awaits the first attempt of a lock's only caller. If it succeeds, no queue is needed. */
export function awaitFirst<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { attempting, first }: First<G>,
): Promise<G | Busy> {
  // Still synchronous, but after the send, so that it overlaps with the server's work.
  runtime.queues.note(call)
  return first.then(
    (result) => {
      if (!isAcquired(result)) return joinLate(runtime, call, { attempting, outcome: { result } })
      const queue = runtime.queues.arrived(call)
      if (queue === undefined) return result
      attempting.granted(runtime, call, queue)
      queue.leave(call)
      return result
    },
    (error: unknown) => joinLate(runtime, call, { attempting, outcome: { error } }),
  )
}

/** An attempt that was made before there was a queue. */
interface Tried<G extends object> {
  readonly attempting: Attempting<G>
  readonly outcome: Outcome
}

function withQueue<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  attempting: Attempting<G>,
): Attempted<G> {
  const queue = attempting.queue?.(runtime, call) ?? runtime.queues.open(call.target, call)
  return { runtime, call, queue, attempting, sinceMs: call.startedMs }
}

function isAcquired<G extends object>(result: G | Busy | string): result is G {
  return typeof result === 'object' && !(result instanceof Busy)
}

/**
 * Waits for a shared lock. While there is no queue, callers try concurrently, and queue only if their attempt
 * fails.
 */
export function waitTogether<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  attempting: Attempting<G>,
): Promise<G | Busy> {
  return runtime.queues.has(call.target)
    ? waitInQueue(runtime, call, attempting)
    : tryBeside(runtime, call, attempting)
}

/** Tries without queueing, and joins the queue if that fails. */
export function tryBeside<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  attempting: Attempting<G>,
): Promise<G | Busy> {
  return attempting.attempt(runtime, call).then(
    (result) => (isAcquired(result) ? result : joinLate(runtime, call, { attempting, outcome: { result } })),
    (error: unknown) => {
      throwIfFinal(call, error)
      return joinLate(runtime, call, { attempting, outcome: { error } })
    },
  )
}

/** Queues up with an attempt made already. */
function joinLate<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { attempting, outcome }: Tried<G>,
): Promise<G | Busy> {
  const attempted = withQueue(runtime, call, attempting)
  const { queue } = attempted
  // A queue that formed behind a lone caller already has it as its head.
  if (queue.has(call)) return lead(attempted, outcome)
  // Call `ask` before the outcome is judged: a hint that arrived during the attempt had no queue to reach.
  if (queue.join(call)) {
    queue.ask()
    return lead(attempted, outcome)
  }
  return queueUp(attempted)
}

async function queueUp<G extends object>(attempted: Attempted<G>): Promise<G | Busy> {
  const { runtime, call, queue } = attempted
  beginWait(runtime, call)
  if ((await queue.turn(call)) === 'mine') {
    if (queue.has(call)) return lead({ ...attempted, sinceMs: 0 })
    attempted.attempting.letIn?.(call)
    return tryBeside(runtime, call, attempted.attempting)
  }
  // As in `lead`: a holder that offered this call a hand-off is waiting for the outcome.
  call.takePreviousHolder()?.settle('kept')
  queue.leave(call)
  return ended(attempted)
}

function tryAsHead<G extends object>(attempted: Attempted<G>): Promise<G | Busy | 'again'> {
  const { runtime, call, queue, attempting } = attempted
  queue.ask()
  return attempting.attempt(runtime, call).then((result) => {
    if (isAcquired(result)) {
      queue.found(undefined)
      attempting.granted(runtime, call, queue)
    }
    return result
  })
}

interface Attempted<G extends object> {
  readonly runtime: LockRuntime
  readonly call: LockCall
  readonly queue: LockQueue
  readonly attempting: Attempting<G>
  readonly sinceMs: number
}

type Outcome = { readonly result: Busy | 'again' } | { readonly error: unknown }

/**
 * The loop of the queue's head: attempt, subscribe, attempt, sleep, and so on. `first` is the outcome of an
 * attempt already made.
 */
async function lead<G extends object>(attempted: Attempted<G>, first?: Outcome): Promise<G | Busy> {
  const { call, queue, attempting } = attempted
  try {
    for (let outcome = first; ; outcome = undefined) {
      const handedOver = attempting.handedOver?.(call)
      if (handedOver !== undefined) return handedOver
      if (queue.mustAsk || outcome !== undefined) {
        const result = await judged(attempted, outcome)
        if (isAcquired<G>(result)) return result
        if (result === 'over' || call.overdue) return ended(attempted)
        if (queue.mustAsk) continue
      }
      if (!(await queue.sleep(call))) return ended(attempted)
    }
  } finally {
    call.takePreviousHolder()?.settle('kept')
    queue.leave(call)
  }
}

/**
 * Makes an attempt, unless `outcome` is given, and updates the queue with the result.
 * @throws if a retry is pointless, or the time for retrying is up
 */
async function judged<G extends object>(
  attempted: Attempted<G>,
  outcome: Outcome | undefined,
): Promise<G | 'goOn' | 'over'> {
  const { runtime, call, queue } = attempted
  const sinceMs = outcome === undefined ? runtime.clock.now() : attempted.sinceMs
  try {
    if (outcome !== undefined && 'error' in outcome) throw outcome.error
    const result = outcome === undefined ? await tryAsHead(attempted) : outcome.result
    if (isAcquired<G>(result)) return result
    if (result instanceof Busy) {
      noteBusy(attempted, result)
      return 'goOn'
    }
    queue.tooLate()
  } catch (error) {
    queue.notServed({ call, error, sinceMs })
  }
  return (await queue.backOff(call)) ? 'goOn' : 'over'
}

function noteBusy({ runtime, call, queue }: Attempted<object>, result: Busy): void {
  runtime.acquaintances.meet(result.seen?.holder)
  beginWait(runtime, call, result.seen)
  call.saw(result.seen)
  queue.busy(result)
}

/**
 * Ends the wait. A lease that was handed over meanwhile still goes to the caller. Otherwise the last attempt
 * decides between `Busy` and an error.
 */
function ended<G extends object>({ call, queue, attempting }: Attempted<G>): G | Busy {
  const handedOver = attempting.handedOver?.(call)
  if (handedOver !== undefined) return handedOver
  queue.throwLastCause(call)
  return new Busy(call.seen)
}
