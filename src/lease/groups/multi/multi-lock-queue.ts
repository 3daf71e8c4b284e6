import { QuorumError, ReplicationError, UnavailableError } from '../../../errors.js'
import type { LockCall } from '../../waiting/lock-call.js'
import { beginWait } from '../../commands/call-events.js'
import { Sleepers } from '../../commands/sleep.js'
import { noReplyError, toUnavailableError, type ServerFailure } from '../../commands/failures.js'
import type { GroupMember } from '../member.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { typeOf } from '../../targets/target.js'
import { hasWaitedForReply, type Outage, type WakeReason } from '../../waiting/outage.js'

/** A server failure and the members of a multi-lock that it affects. */
export interface MemberFailure {
  readonly error: ServerFailure
  /** The requested locks that are on the failed server. */
  readonly members: readonly GroupMember[]
}

/**
 * A multi-lock call in the local queue. It is either trying to acquire its locks or waiting for earlier
 * callers.
 */
interface MultiLockWaiter {
  readonly call: LockCall
  /**
   * Tracks failures of the servers that this caller needs, whether this caller or an earlier one saw them.
   * Each caller has its own tracker, because different multi-locks may use different servers.
   */
  readonly outage: Outage<MemberFailure>
  readonly keys: ReadonlySet<string>
}

/**
 * The callers in this process that are acquiring multi-locks. Callers that need some of the same locks take
 * turns, so that they do not keep taking locks from each other. In its turn, a caller makes one attempt to
 * acquire all its locks. If the attempt fails, the caller rejoins at the end of the queue.
 *
 *     joins ──no earlier caller overlaps──▶ has its turn ──tried once──▶ leaves
 *       └──▶ asleep ──those callers have left───▲
 *               └──deadline, signal, outage──▶ leaves
 */
export class MultiLockQueue {
  readonly #runtime: LockRuntime
  readonly #onEmpty: () => void
  readonly #waiters: MultiLockWaiter[] = []
  readonly #sleepers: Sleepers<LockCall, WakeReason>

  constructor(runtime: LockRuntime, onEmpty: () => void) {
    this.#runtime = runtime
    this.#onEmpty = onEmpty
    this.#sleepers = new Sleepers(runtime.clock)
  }

  /** Returns the queue that all multi-lock calls of this runtime share. */
  static of(runtime: LockRuntime): MultiLockQueue {
    return runtime.sharedQueue('multi', (onEmpty) => new MultiLockQueue(runtime, onEmpty))
  }

  /**
   * Waits until no earlier caller needs any of the same locks, and returns a function that ends this caller's
   * turn. Resolves to undefined if the call times out or gives up first; any server failure is then recorded
   * in `outage`. Rejects with the abort reason if the call is interrupted.
   */
  takeTurn(
    call: LockCall,
    members: readonly GroupMember[],
    outage: Outage<MemberFailure>,
  ): (() => void) | Promise<(() => void) | undefined> {
    const keys = new Set(members.map(keyOf))
    const waiter: MultiLockWaiter = { call, outage, keys }
    const isUnblocked = this.#isUnblocked(waiter)
    this.#waiters.push(waiter)
    const leave = (): void => {
      this.#leave(waiter)
    }
    return isUnblocked ? leave : this.#waitForTurn(waiter, leave)
  }

  async #waitForTurn(waiter: MultiLockWaiter, leave: () => void): Promise<(() => void) | undefined> {
    const { call } = waiter
    beginWait(this.#runtime, call)
    const wakeReason = await this.#sleepers.sleep(call, call.remainingMs, this.#noAttemptHasFinished)
    if (wakeReason === 'turn') return leave
    if (wakeReason === 'timeout') this.#recordOutageIfTimedOut(waiter)
    leave()
    if (call.fired) throw call.reason
    return undefined
  }

  get #noAttemptHasFinished(): boolean {
    return this.#waiters.every(({ outage }) => !outage.hasOutcome)
  }

  /** Whether no caller ahead of this waiter needs any of the same locks. */
  #isUnblocked(waiter: MultiLockWaiter): boolean {
    for (const otherWaiter of this.#waiters) {
      if (otherWaiter === waiter) return true
      if (keysOverlap(waiter.keys, otherWaiter.keys)) return false
    }
    return true
  }

  #leave(waiter: MultiLockWaiter): void {
    this.#waiters.splice(this.#waiters.indexOf(waiter), 1)
    for (const otherWaiter of [...this.#waiters]) {
      if (!this.#sleepers.has(otherWaiter.call)) continue
      inheritOutage(waiter, otherWaiter)
      if (otherWaiter.outage.shouldGiveUp(otherWaiter.call)) this.#sleepers.wake(otherWaiter.call, 'give-up')
      else if (this.#isUnblocked(otherWaiter)) this.#sleepers.wake(otherWaiter.call, 'turn')
    }
    if (this.#waiters.length === 0) this.#onEmpty()
  }

  /**
   * Called when a caller times out in the queue. If a server outage is to blame, records that error for the
   * caller. The error is copied from the other queued callers, which would otherwise share it only when they
   * leave the queue.
   */
  #recordOutageIfTimedOut(waiter: MultiLockWaiter): void {
    const { call, outage } = waiter
    for (const otherWaiter of this.#waiters) {
      if (outage.hasOutcome) return
      inheritOutage(otherWaiter, waiter)
    }
    if (!this.#noAttemptHasFinished || !hasWaitedForReply(call)) return
    outage.recordFailure(
      { error: toUnavailableError(noReplyError(), call.displayName), members: [] },
      call.startedMs,
    )
  }
}

/**
 * Copies what one caller knows about server failures to a waiting caller, if both need some of the same
 * locks.
 */
function inheritOutage(sourceWaiter: MultiLockWaiter, { call, outage, keys }: MultiLockWaiter): void {
  const { hasOutcome, error: failure, sinceMs = 0 } = sourceWaiter.outage
  if (failure === undefined) {
    if (hasOutcome && keysOverlap(sourceWaiter.keys, keys)) outage.recordReply()
  } else if (failure.members.some((member) => keys.has(keyOf(member))))
    outage.recordFailure({ ...failure, error: withLockName(failure.error, call.displayName) }, sinceMs)
}

/** Copies the error of another call so that it names this call's lock, `displayName`. */
function withLockName(error: ServerFailure, displayName: string): ServerFailure {
  // Reuse a `QuorumError` unchanged, because it describes the servers rather than one call.
  if (error instanceof QuorumError) return error
  if (error instanceof ReplicationError) return new ReplicationError(displayName, error, error.cause)
  const detail = error.message.replace(`Lock '${String(error.lock)}': `, '')
  return new UnavailableError(`Lock '${displayName}': ${detail}`, displayName, error)
}

function keysOverlap(keys: ReadonlySet<string>, otherKeys: ReadonlySet<string>): boolean {
  for (const key of keys) if (otherKeys.has(key)) return true
  return false
}

function keyOf({ runtime, target, quorumKey }: GroupMember): string {
  return quorumKey ?? `${runtime.clientId} ${typeOf(target).keyspace} ${target.name}`
}
