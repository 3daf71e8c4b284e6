import { groupBy } from '../../util/objects.js'
import type { Target } from '../targets/target.js'
import type { HolderFrame } from './holder-frame.js'

/** One callback of `using` or `lease.run`, as seen by the code in its async context. */
export interface CallbackEntry {
  /** The frame in which the holder awaits the callback; undefined once the callback has ended. */
  frame: HolderFrame | undefined
  /** Whether the callback is an async function, so that async stack traces show what it awaits. */
  readonly isAsync: boolean
  /**
   * The callback belongs to `lease.run` or runs inside one, so the lock re-enters whatever `nesting` says.
   */
  readonly reentrant: boolean
}

/** A lease of type `L`, and the callback that is about to run inside it. */
export interface EnteredLease<L> {
  readonly target: Target
  readonly lease: L
  readonly entry: CallbackEntry
}

/** The part of `Scope` that a lease of type `L` needs to run a callback. */
export interface CallbackScope<L> {
  enter<T>(step: EnteredLease<L>, callback: () => T, others?: readonly EnteredLease<L>[]): T
}

/** Runs a callback inside several leases, with one step in each of their scopes. */
export function enterAll<L, T>(
  steps: readonly (EnteredLease<L> & { readonly scope: CallbackScope<L> })[],
  callback: () => T,
): T {
  let inside = callback
  for (const [scope, others] of groupBy(steps, (step) => step.scope)) {
    const [inner, innermost] = [inside, others.pop()]
    if (innermost !== undefined) inside = () => scope.enter(innermost, inner, others)
  }
  return inside()
}

/** Marks the entry's callback as ended. Code that the callback started may still find the entry. */
export function closeEntry(entry: CallbackEntry): void {
  entry.frame = undefined
}
