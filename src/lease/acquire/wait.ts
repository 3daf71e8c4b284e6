import { beginWait } from '../commands/call-events.js'
import { attempt, leaseMsOf } from './attempt.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import { RetryPauses } from '../commands/retry.js'
import type { LockQueue } from '../waiting/lock-queue.js'
import type { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { throwIfFinal } from '../waiting/outage.js'

/** How a call tries to get what it wants (`G`), and what its success means to those behind it. */
export interface Attempting<G extends object> {
  /** One try. `again`: nothing came of it, and the next one may do better, such as a grant without validity left. */
  attempt(runtime: LockRuntime, call: LockCall): Promise<G | Busy | 'again'>
  /** One caller at a time asks the engine, so that the only one needs no queue. */
  readonly alone?: true
  /** The queue to stand in. @defaultValue that of the lock */
  queue?(runtime: LockRuntime, call: LockCall): LockQueue
  /** Tells the queue that its head has got what it wanted. */
  granted(runtime: LockRuntime, call: LockCall, queue: LockQueue): void
  /** Somebody of this process has got what several can have, and the call may try at once. */
  letIn?(call: LockCall): void
  /** What another caller of this process has handed on to the call. */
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
    await commands.pause(pauseMs, true)
  }
}

/**
 * Queues up behind the other callers of this process and waits for the lock. Nearly always there is nobody and the
 * first attempt is granted, so that path goes through as few promises as it can.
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

/** A first attempt of somebody whom nobody stands before. */
export interface First<G extends object> {
  readonly attempting: Attempting<G>
  readonly first: Promise<G | Busy | 'again'>
}

/** The only caller for a lock has made its first attempt: if that is granted, there is no need for a queue. */
export function awaitFirst<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { attempting, first }: First<G>,
): Promise<G | Busy> {
  // Still in the caller's turn, but while the server is at work.
  runtime.queues.note(call)
  return first.then(
    (result) => {
      if (!isGrant(result)) return fallBack(runtime, call, { attempting, outcome: { result } })
      const queue = runtime.queues.arrived(call)
      if (queue === undefined) return result
      attempting.granted(runtime, call, queue)
      queue.leave(call)
      return result
    },
    (error: unknown) => fallBack(runtime, call, { attempting, outcome: { error } }),
  )
}

/** The one who went ahead has to wait: now it needs a queue, unless there is one that it leads already. */
function fallBack<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  { attempting, outcome }: Tried<G>,
): Promise<G | Busy> {
  const attempted = withQueue(runtime, call, attempting)
  const { queue } = attempted
  if (!queue.has(call)) {
    queue.join(call)
    queue.ask()
  }
  return lead(attempted, outcome)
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

function isGrant<G extends object>(result: G | Busy | string): result is G {
  return typeof result === 'object' && !(result instanceof Busy)
}

/**
 * Waits for what several may have at once: while nobody waits, callers need not wait for each other's answers,
 * and queue up only when they were told to.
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

/** Tries beside the queue, and joins it if that was in vain. */
function tryBeside<G extends object>(
  runtime: LockRuntime,
  call: LockCall,
  attempting: Attempting<G>,
): Promise<G | Busy> {
  return attempting.attempt(runtime, call).then(
    (result) => (isGrant(result) ? result : joinLate(runtime, call, { attempting, outcome: { result } })),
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
  // Before the outcome is judged, not after: a hint that arrived meanwhile was for nobody.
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
  // As in `lead`: whoever offered it a place waits for the answer.
  call.takePreviousHolder()?.settle('kept')
  queue.leave(call)
  return ended(attempted)
}

function tryAsHead<G extends object>(attempted: Attempted<G>): Promise<G | Busy | 'again'> {
  const { runtime, call, queue, attempting } = attempted
  queue.ask()
  return attempting.attempt(runtime, call).then((result) => {
    if (isGrant(result)) {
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

/** The head of the queue: attempt, subscribe, attempt, sleep, and so on. `first` is an attempt that was made already. */
async function lead<G extends object>(attempted: Attempted<G>, first?: Outcome): Promise<G | Busy> {
  const { call, queue, attempting } = attempted
  try {
    for (let outcome = first; ; outcome = undefined) {
      const handedOver = attempting.handedOver?.(call)
      if (handedOver !== undefined) return handedOver
      if (queue.mustAsk || outcome !== undefined) {
        const result = await judged(attempted, outcome)
        if (isGrant<G>(result)) return result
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

/** Attempts, unless that was done before, and draws the conclusions for the queue. @throws if another attempt is of no use, or the time for trying is over */
async function judged<G extends object>(
  attempted: Attempted<G>,
  outcome: Outcome | undefined,
): Promise<G | 'goOn' | 'over'> {
  const { runtime, call, queue } = attempted
  const sinceMs = outcome === undefined ? runtime.clock.now() : attempted.sinceMs
  try {
    if (outcome !== undefined && 'error' in outcome) throw outcome.error
    const result = outcome === undefined ? await tryAsHead(attempted) : outcome.result
    if (isGrant<G>(result)) return result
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

/** The end of the waiting: what was handed on meanwhile is the caller's all the same; else the last cause decides. */
function ended<G extends object>({ call, queue, attempting }: Attempted<G>): G | Busy {
  const handedOver = attempting.handedOver?.(call)
  if (handedOver !== undefined) return handedOver
  queue.throwLastCause(call)
  return new Busy(call.seen)
}
