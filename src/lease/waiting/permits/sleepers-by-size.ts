import type { Call } from '../../commands/call.ts'
import type { Overload } from '../overload.ts'
import { FirstFit } from './first-fit.ts'

/** Finds the sleeping caller that gets the next free permits. */
export class SleepersBySize<C extends Call & { readonly permits: number }> {
  readonly #overload: Overload<C>
  readonly #waiting = new FirstFit<C>()
  /** The late callers that a search has met, so that it meets each of them only once. */
  #passed: FirstFit<C> | undefined

  constructor(overload: Overload<C>) {
    this.#overload = overload
  }

  add(call: C): void {
    this.#waiting.add(call)
  }

  /** A caller is found only while it sleeps, but keeps its place during an attempt. */
  setAsleep(call: C, isAsleep: boolean): void {
    const size = isAsleep ? call.permits : Infinity
    this.#waiting.setSize(call, size)
    this.#passed?.setSize(call, size)
  }

  delete(call: C): void {
    this.#waiting.delete(call)
    this.#passed?.delete(call)
  }

  /** Returns the oldest sleeper that wants at most `maxPermits`. A late one is returned only if there is no other. */
  find(maxPermits: number): C | undefined {
    let next = this.#waiting.find(maxPermits)
    for (; next !== undefined && this.#overload.isLate(next); next = this.#waiting.find(maxPermits)) {
      this.#waiting.delete(next)
      this.#passed ??= new FirstFit()
      this.#passed.add(next)
      this.#passed.setSize(next, next.permits)
    }
    const passed = this.#passed?.find(maxPermits)
    if (next === undefined || passed === undefined) return next ?? passed
    return passed.isOlderThan(next) && !this.#overload.isLate(passed) ? passed : next
  }
}
