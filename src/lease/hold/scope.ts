import { AsyncLocalStorage } from 'node:async_hooks'
import type { HolderFrame } from './holder-frame.js'
import type { HeldLease } from './lease.js'
import { sameLock, type Target } from '../targets/target.js'

/** One callback of `using` or `lease.run`, as the code that it leads to finds it. */
export interface Entry {
  /** Where the holder waits for the callback; undefined: it has ended. */
  frame: HolderFrame | undefined
  /** The callback is an async function, so that traces show what it awaits. */
  readonly shows: boolean
  /** It is one of `lease.run`, or inside of one: the lock re-enters there whatever `nesting` says. */
  readonly open: boolean
}

/** A lease on the path that led to the running code, and those before it. */
export interface Step {
  before: Step | undefined
  readonly target: Target
  /** How the lease was entered; undefined: it was not, but taken by `acquire()`. */
  readonly entry: Entry | undefined
  /** Undefined while its acquire has not been answered; null: it came to nothing. */
  lease: HeldLease | null | undefined
  /** How many steps there were up to here when they were last counted, and with how many they are looked through. */
  length: number
  limit: number
}

/** A step whose lease can be entered. */
export interface LiveStep extends Step {
  lease: HeldLease
}

/** A lease that a call enters; without an entry it was named, and not found in the caller's context. */
export type EnclosingLease = Pick<LiveStep, 'lease' | 'entry'>

/** The path that led to the running code. */
export interface Path {
  /** The leases whose callbacks it runs in, the innermost first. */
  readonly entered: Step | undefined
  /** The reads that the same async tree took by `acquire()` and may still hold, the last one first. */
  readonly reads: Step | undefined
}

const NOWHERE: Path = { entered: undefined, reads: undefined }
/** So many steps that are over may stay on a path, and as many again as are not: each step costs the same. */
const SPARE = 8

/** The scopes of one `Holdfast`: which leases the running code is inside of. Never required to be there. */
export class Scope {
  readonly #storage = new AsyncLocalStorage<Path>()
  #closed = false

  /** Where the running code is. */
  get current(): Path | undefined {
    return this.#storage.getStore()
  }

  /** Whether the running code is inside of any lease that is live. */
  get inside(): boolean {
    return liveOn(this.current?.entered, isAny) !== undefined
  }

  /** The innermost live lease of the same lock that the running code is inside of, and that fits. */
  find(target: Target, fits: (lease: HeldLease) => boolean = isAny): LiveStep | undefined {
    return liveOn(this.current?.entered, ({ lease, target: other }) => sameLock(other, target) && fits(lease))
  }

  /** Runs a callback inside a lease. */
  enter<T>(step: Pick<LiveStep, 'target' | 'lease' | 'entry'>, callback: () => T): T {
    if (this.#closed) return callback()
    const { entered, reads } = this.current ?? NOWHERE
    return this.#storage.run({ entered: stepAfter(entered, step), reads }, callback)
  }

  /**
   * Notes that the calling async tree takes a read lock by `acquire()`. Must run in the caller's own turn, so that
   * what the caller does next inherits the note. The store is ours alone: no context of the user changes. Done only where
   * somebody asks for it later, since a storage in use makes every promise of the process dearer.
   */
  noteRead(target: Target): Step | undefined {
    if (this.#closed) return undefined
    const { entered, reads } = this.current ?? NOWHERE
    const step = stepAfter(reads, { target, lease: undefined, entry: undefined })
    this.#storage.enterWith({ entered, reads: step })
    return step
  }

  /** Forgets all paths for good: each storage in use makes every promise of the process dearer. */
  close(): void {
    this.#closed = true
    this.#storage.disable()
  }
}

/** The callback has ended, though code that it started may still find its entry. */
export function closeEntry(entry: Entry): void {
  entry.frame = undefined
}

/** Completes what {@link Scope.noteRead} has noted with the lease that the read has got; null: it got none. */
export function settleRead(step: Step | undefined, lease: HeldLease | null): void {
  if (step !== undefined) step.lease = lease
}

/** Whether a path has a live read of this lock: one that was taken by `acquire()`, or one that it is inside of. */
export function reads(path: Path | undefined, target: Target): boolean {
  const isSame = (step: LiveStep): boolean => sameLock(step.target, target)
  const isRead = (step: LiveStep): boolean => isSame(step) && step.lease.hold.target.type === 'read'
  return liveOn(path?.reads, isSame) !== undefined || liveOn(path?.entered, isRead) !== undefined
}

function liveOn(last: Step | undefined, fits: (step: LiveStep) => boolean): LiveStep | undefined {
  for (let step = last; step !== undefined; step = step.before) if (isLive(step) && fits(step)) return step
  return undefined
}

function isLive(step: Step): step is LiveStep {
  const { lease } = step
  if (lease === undefined || lease === null) return false
  if (lease.live) return true
  // A vote of a lease over several servers may have been taken again.
  step.lease = lease.current
  return step.lease !== lease && step.lease.live
}

/** Whether it has a lease that can be entered, or may have one later. */
function isOpen(step: Step): boolean {
  return step.lease === undefined || isLive(step) || step.lease?.voteOf?.live === true
}

function isAny(): boolean {
  return true
}

function stepAfter(
  before: Step | undefined,
  { target, lease, entry }: Pick<Step, 'target' | 'lease' | 'entry'>,
): Step {
  if (before === undefined) return { before, target, lease, entry, length: 1, limit: SPARE }
  if (before.length >= before.limit) tidy(before)
  return { before, target, lease, entry, length: before.length + 1, limit: before.limit }
}

/** Takes out the steps that are over: the path of a long loop must not grow. */
function tidy(last: Step): void {
  let length = 1
  for (let step = last; step.before !== undefined;) {
    const { before } = step
    if (isOpen(before)) {
      step = before
      length += 1
    } else step.before = before.before
  }
  last.length = length
  last.limit = 2 * length + SPARE
}
