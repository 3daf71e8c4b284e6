import { ClosedError, SelfHeldError, UpgradeError } from '../../errors.js'
import type { ResolvedAcquireOptions } from '../../options/options.js'
import { publishFailure, publishGranted, publishStart, publishTimeout } from '../commands/call-events.js'
import { attempt, leaseMsOf, undo } from './attempt.js'
import type { BackoffPolicy } from '../targets/backoff.js'
import { isAwaited } from './awaiting.js'
import type { Call } from '../commands/call.js'
import { Busy, LockCall } from '../waiting/lock-call.js'
import { remind, tellIfCarried } from './nesting-warnings.js'
import { HeldLease } from '../hold/lease.js'
import { enterNested } from './enter-nested.js'
import { insideOf, outsideOf, readBeside, type Nestable } from './nesting.js'
import { acrossSides, attemptingOf, downgrade, READING, waitToRead } from './read-write.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { settleRead, type EnclosingLease, type Path, type Step } from '../hold/scope.js'
import { typeOf, sameLock, type Target } from '../targets/target.js'
import { attemptOnce, EXCLUSIVE, awaitFirst, waitInQueue } from './wait.js'
import { admit } from '../commands/run-call.js'

const NOT_REENTRANT =
  "this kind of lock does not re-enter. Pass the lease on; or set nesting: 'within', if a queue or a server has brought the call there"

/** What a part receives from its parent call. */
export interface Part {
  readonly parent: Call
  /** The owner of the first attempt: the same for all parts. */
  readonly owner: string
  /** Receives the function that undoes this owner's attempt. If absent, the attempt is undone at once. */
  readonly leave?: (undo: () => void) => void
}

/** What to acquire, and for whom. */
export interface Acquisition extends Nestable {
  readonly options: ResolvedAcquireOptions
  /** Re-entering is allowed (a re-entrant lock). */
  readonly reentrant: boolean
  /** Paces the retries for lock types that publish no releases. */
  readonly backoff?: BackoffPolicy | undefined
  /** The owner of the first attempt, for types whose owner encodes the number of permits. */
  readonly owner?: string | undefined
  /** The number of permits to acquire, for a semaphore. */
  readonly permits?: number | undefined
  /**
   * Replaces the default waiting for objects with several holders. It also handles calls that try only once.
   */
  readonly compete?: ((runtime: LockRuntime, call: LockCall) => Promise<HeldLease | Busy>) | undefined
  /** Set if this call is a part of another call. */
  readonly part?: Part | undefined
  /**
   * The parent checks whether the holder awaits the call, because the part's stack trace does not show that.
   */
  readonly parentChecksNesting?: true
  /** The path of the calling code before this call. */
  readonly from: Path | undefined
  /** The step that a read by `acquire()` adds to that path. */
  readonly read?: Step | undefined
}

/**
 * Acquires and converts the result. The call either re-enters an outer lease or competes as a new owner.
 *
 * This function is the whole fast path for a free lock: the first attempt is sent synchronously and granted.
 * Throws, or rejects with, the caller's abort reason, ClosedError, UnavailableError, WrongTypeError,
 * SelfHeldError or LeaseLostError.
 */
export function acquire<R>(
  runtime: LockRuntime,
  wanted: Acquisition,
  convert: (result: HeldLease | Busy) => R,
): Promise<R> {
  const call = begin(runtime, wanted)
  const acquiring = isFirst(runtime, call, wanted)
    ? awaitFirst(runtime, call, { attempting: EXCLUSIVE, first: attempt(runtime, call) })
    : (call.nested ? reenter : compete)(runtime, call, wanted)
  // Still synchronous, but after the send, so that it overlaps with the server's work.
  runtime.begin(call)
  runtime.callSites.note(call)
  return acquiring.then(
    (result) => {
      finish(runtime, call, wanted)
      settleRead(wanted.read, result instanceof Busy ? null : result)
      return convert(settle(runtime, call, result))
    },
    (error: unknown) => {
      const failure = call.failure(error)
      finish(runtime, call, wanted)
      settleRead(wanted.read, null)
      throw publishFailure(runtime, call, failure)
    },
  )
}

/** Creates the call and publishes `start`. @throws if the call is not allowed, before anything is sent */
function begin(runtime: LockRuntime, wanted: Acquisition): LockCall {
  const { target, options, part } = wanted
  try {
    const nested =
      admit(runtime, { title: target.title, options }, () => enclosingLease(runtime, wanted)) !== undefined
    const call = new LockCall(target, options, {
      clock: runtime.clock,
      owner: part?.owner ?? wanted.owner ?? runtime.newOwner(),
      nested,
      parent: part?.parent,
      from: wanted.from,
      outside: nested || wanted.parentChecksNesting === true ? undefined : outsideOf(runtime, wanted),
      permits: wanted.permits,
      backoff: wanted.backoff,
    })
    publishStart(runtime, call)
    return call
  } catch (error) {
    settleRead(wanted.read, null)
    // These are thrown so deep that our own frames would fill the ten that Node keeps.
    if (error instanceof SelfHeldError || error instanceof UpgradeError)
      Error.captureStackTrace(error, acquire)
    throw error
  }
}

/** Whether the call can take the fast path: an exclusive lock that no other local caller is acquiring. */
function isFirst(
  runtime: LockRuntime,
  { target, underLease, options }: LockCall,
  wanted: Acquisition,
): boolean {
  if (underLease || options.waitTimeMs === 0) return false
  return wanted.compete === undefined && attemptingOf(target) === EXCLUSIVE && !runtime.queues.has(target)
}

function finish(runtime: LockRuntime, call: LockCall, { part }: Acquisition): void {
  runtime.finish(call)
  if (!call.unsure && !call.queued) return
  const undoIt = (): void => {
    undo(runtime, call, { leaseMs: leaseMsOf(runtime, call), sure: !call.unsure })
  }
  if (part?.leave !== undefined && part.owner === call.owner) part.leave(undoIt)
  else undoIt()
}

/** The lease that the call re-enters. */
function enclosingLease(runtime: LockRuntime, wanted: Acquisition): EnclosingLease | undefined {
  const { target, options } = wanted
  const { within } = options
  if (typeOf(target).shared !== undefined) return undefined
  if (within !== undefined) return namedLease(runtime, wanted, within)
  const step = insideOf(runtime, wanted)
  return step === undefined ? undefined : enterable(runtime, wanted, step)
}

/** @throws SelfHeldError or UpgradeError if this call cannot re-enter the outer lease */
function enterable(
  runtime: LockRuntime,
  { target, reentrant }: Acquisition,
  outer: EnclosingLease,
): EnclosingLease {
  if (!reentrant) throw new SelfHeldError(target.title, NOT_REENTRANT)
  return entered(runtime, target, outer)
}

/** Picks the lease to re-enter. The two sides of a read/write lock are one lock, but have separate leases. */
function entered(runtime: LockRuntime, target: Target, outer: EnclosingLease): EnclosingLease {
  const across = typeOf(target).keyspace === 'read-write' && outer.lease.hold.target.type !== target.type
  return across ? acrossSides(runtime, target, outer) : outer
}

function namedLease(
  runtime: LockRuntime,
  { target, reentrant }: Pick<Acquisition, 'target' | 'reentrant'>,
  within: object,
): EnclosingLease {
  if (!(within instanceof HeldLease) || !within.isOf(runtime))
    throw new TypeError('within must be a lease of this lock, made by the same Holdfast')
  if (!reentrant) throw new TypeError('within cannot be used with a lock that does not re-enter')
  if (!sameLock(within.hold.target, target))
    throw new TypeError(`within must be a lease of lock '${target.title}', but is one of '${within.lock}'`)
  within.assertLive()
  return entered(runtime, target, { lease: within, entry: undefined })
}

/**
 * Re-enters the innermost outer lease. If that ends meanwhile, tries the next one out, and finally competes
 * as a new owner.
 */
async function reenter(runtime: LockRuntime, call: LockCall, wanted: Acquisition): Promise<HeldLease | Busy> {
  for (;;) {
    const outer = enclosingLease(runtime, wanted)
    if (outer === undefined) break

    const { lease, entry } = outer
    const insideRun = (entry ?? runtime.scope.find(call.target)?.entry)?.open === true
    const beside = lease.hold.target.type === 'write' && call.target.type === 'read'
    const result = await (beside ? downgrade : enterNested)(runtime, call, lease)
    if (result instanceof HeldLease) {
      if (insideRun) result.takenInsideRun()
      if (wanted.parentChecksNesting !== true && !readBeside(call.target, lease))
        await tellIfCarried(call, outer)
    }
    if (result !== 'closed') return result
    if (beside) break
  }
  call.unnest()
  if (runtime.closing) throw new ClosedError(call.target.title)
  return compete(runtime, call, wanted)
}

function compete(runtime: LockRuntime, call: LockCall, wanted: Acquisition): Promise<HeldLease | Busy> {
  return call.outside === undefined ? contend(runtime, call, wanted) : contendOutside(runtime, call, wanted)
}

/**
 * Waits like any other caller for an outer lease that the call may not re-enter.
 * @throws the error that a nested use would get, if the holder is known to await this call
 */
async function contendOutside(
  runtime: LockRuntime,
  call: LockCall,
  wanted: Acquisition,
): Promise<HeldLease | Busy> {
  const { outside } = call
  if (outside?.entry !== undefined && (await isAwaited(outside.entry)) === 'yes')
    enterable(runtime, wanted, outside)
  remind(runtime, call)
  return contend(runtime, call, wanted)
}

function contend(runtime: LockRuntime, call: LockCall, wanted: Acquisition): Promise<HeldLease | Busy> {
  if (wanted.compete !== undefined) return wanted.compete(runtime, call)
  const attempting = attemptingOf(call.target)
  if (call.options.waitTimeMs === 0) return attemptOnce(runtime, call, attempting)
  return attempting === READING ? waitToRead(runtime, call) : waitInQueue(runtime, call, attempting)
}

/** Hands the result over, if the caller still wants it. */
function settle(runtime: LockRuntime, call: LockCall, result: HeldLease | Busy): HeldLease | Busy {
  if (result instanceof Busy) {
    publishTimeout(runtime, call)
    return result
  }
  if (call.disowns(result)) throw publishFailure(runtime, call, call.reason)
  const { owner, hold } = result
  publishGranted(runtime, call, { owner, holdCount: hold.leases.length, token: hold.token })
  result.takenBy(call)
  return result.withMinHold(call.options.minHoldMs)
}
