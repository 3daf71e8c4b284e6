import { AsyncLocalStorage } from 'node:async_hooks'
import { groupBy } from '../../util/objects.js'
import type { CallbackEntry } from './callback-entry.js'
import type { HeldLease } from './lease.js'
import { sameLock, type Target } from '../targets/target.js'

/** A lease that the running code has inherited through its async context. */
export interface PathLease {
  readonly target: Target
  /** The callback through which the lease was entered; undefined for a read lock from `acquire()`. */
  readonly entry: CallbackEntry | undefined
  /** Undefined while the acquire is pending; null if it got no lease. */
  lease: HeldLease | null | undefined
}

/**
 * One node in the linked list of inherited leases. A group of leases takes a single node, regardless of its
 * size.
 */
export interface PathStep extends PathLease {
  previous: PathStep | undefined
  /** The other leases of the group, by name, innermost first. */
  readonly others: ReadonlyMap<string, readonly PathLease[]> | undefined
  /**
   * The number of steps in the path up to this one, when last counted. When it reaches `limit`, finished
   * steps are removed.
   */
  length: number
  limit: number
}

/** An inherited lease that is still held and can be re-entered. */
export interface LiveStep extends PathLease {
  lease: HeldLease
}

/**
 * The outer lease that a call re-enters. It has no entry if it was passed as `within` rather than found in
 * the caller's context.
 */
export type EnclosingLease = Pick<LiveStep, 'lease' | 'entry'>

/** The leases that the running code has inherited through its async context. */
export interface LeasePath {
  /** The leases whose callbacks enclose the running code, innermost first. */
  readonly entered: PathStep | undefined
  /** The read locks that this async context requested by `acquire()` and may still hold, newest first. */
  readonly reads: PathStep | undefined
}

const EMPTY_PATH: LeasePath = { entered: undefined, reads: undefined }
/**
 * Finished steps are pruned when a path grows to twice its unfinished steps plus this number. That keeps the
 * amortized cost per step constant.
 */
const PRUNE_SLACK = 8

/**
 * Tracks which leases of one `Holdfast` enclose the running code. Callers must allow for a lost async
 * context.
 */
export class Scope {
  readonly #storage = new AsyncLocalStorage<LeasePath>()
  #closed = false

  /** The leases in the current async context, if any. */
  get current(): LeasePath | undefined {
    return this.#storage.getStore()
  }

  /** Whether the running code is inside any live lease. */
  get inside(): boolean {
    for (const lease of leasesOn(this.current?.entered)) if (isLive(lease)) return true
    return false
  }

  /**
   * Returns the innermost live lease of the same lock that encloses the running code and matches `predicate`.
   */
  find(target: Target, predicate: (lease: HeldLease) => boolean = isAny): LiveStep | undefined {
    return findLive(this.current?.entered, target, predicate)
  }

  /** Runs a callback inside a lease, and inside `others` of its group, which are given outermost first. */
  enter<T>(step: LiveStep, callback: () => T, others?: readonly LiveStep[]): T {
    if (this.#closed) return callback()
    const { entered, reads } = this.current ?? EMPTY_PATH
    return this.#storage.run(
      { entered: appendStep(entered, step, others && groupByName(others)), reads },
      callback,
    )
  }

  /**
   * Records that the calling async tree takes a read lock by `acquire()`. Must run synchronously in the
   * caller, so that the caller's continuation inherits the record. The storage is private, so no user context
   * changes. Used only where the record is needed later, because an active `AsyncLocalStorage` slows down
   * every promise in the process.
   */
  trackRead(target: Target): PathStep | undefined {
    if (this.#closed) return undefined
    const { entered, reads } = this.current ?? EMPTY_PATH
    const step = appendStep(reads, { target, lease: undefined, entry: undefined })
    this.#storage.enterWith({ entered, reads: step })
    return step
  }

  /** Disables the storage permanently, because each active one slows down every promise in the process. */
  close(): void {
    this.#closed = true
    this.#storage.disable()
  }
}

/** Completes a step from {@link Scope.trackRead} with the read's lease, or with null if it got none. */
export function settleRead(step: PathStep | undefined, lease: HeldLease | null): void {
  if (step !== undefined) step.lease = lease
}

/** Whether a path has a live read of this lock, either taken by `acquire()` or entered through a callback. */
export function holdsRead(path: LeasePath | undefined, target: Target): boolean {
  const isRead = ({ hold }: HeldLease): boolean => hold.target.type === 'read'
  return (
    findLive(path?.reads, target, isAny) !== undefined ||
    findLive(path?.entered, target, isRead) !== undefined
  )
}

/** Yields all leases in a linked list of steps, innermost first. */
export function* leasesOn(last: PathStep | undefined): Generator<PathLease, void, undefined> {
  for (let step = last; step !== undefined; step = step.previous) yield* leasesOf(step)
}

function* leasesOf(step: PathStep): Generator<PathLease, void, undefined> {
  yield step
  for (const sameName of step.others?.values() ?? []) yield* sameName
}

function groupByName(leases: readonly PathLease[]): ReadonlyMap<string, readonly PathLease[]> {
  return groupBy([...leases].reverse(), ({ target }) => target.name)
}

function findLive(
  last: PathStep | undefined,
  target: Target,
  predicate: (lease: HeldLease) => boolean,
): LiveStep | undefined {
  const matches = (pathLease: PathLease): pathLease is LiveStep =>
    sameLock(pathLease.target, target) && isLive(pathLease) && predicate(pathLease.lease)
  for (let step = last; step !== undefined; step = step.previous) {
    const stepLease: PathLease = step
    const match = matches(stepLease) ? stepLease : step.others?.get(target.name)?.find(matches)
    if (match !== undefined) return match
  }
  return undefined
}

function isLive(step: PathLease): step is LiveStep {
  const { lease } = step
  if (lease === undefined || lease === null) return false
  if (lease.live) return true
  // A lost vote of a quorum lease may have been replaced.
  step.lease = lease.current
  return step.lease !== lease && step.lease.live
}

/** Whether the step has a live lease, or may get one later. */
function isOpen(step: PathStep): boolean {
  if (step.others === undefined) return mayBeLive(step)
  for (const lease of leasesOf(step)) if (mayBeLive(lease)) return true
  return false
}

function mayBeLive(pathLease: PathLease): boolean {
  return pathLease.lease === undefined || isLive(pathLease) || pathLease.lease?.voteOf?.live === true
}

function isAny(): boolean {
  return true
}

function appendStep(
  previous: PathStep | undefined,
  { target, lease, entry }: PathLease,
  others?: PathStep['others'],
): PathStep {
  if (previous === undefined) return { previous, others, target, lease, entry, length: 1, limit: PRUNE_SLACK }
  if (previous.length >= previous.limit) prune(previous)
  return { previous, others, target, lease, entry, length: previous.length + 1, limit: previous.limit }
}

/** Prunes finished steps, so that the path of a long loop does not grow. */
function prune(last: PathStep): void {
  let length = 1
  for (let step = last; step.previous !== undefined;) {
    const { previous } = step
    if (isOpen(previous)) {
      step = previous
      length += 1
    } else step.previous = previous.previous
  }
  last.length = length
  last.limit = 2 * length + PRUNE_SLACK
}
