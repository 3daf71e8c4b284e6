import type { Topic } from '../../engine/engine.js'
import { beginWait } from '../commands/call-events.js'
import type { LockRuntime } from './lock-runtime.js'
import { PermitQueue, type Free, type Waiter } from './permit-queue.js'

/** The result of one attempt. */
export interface Tried<G extends object> extends Free {
  /** Undefined if there were too few permits; `again` if the grant arrived too late and was undone. */
  readonly grant: G | 'again' | undefined
}

/** One call in its process's permit queue. */
export interface PermitWait<G extends object> {
  readonly runtime: LockRuntime
  readonly queue: PermitQueue
  readonly call: Waiter
  /** Tries once. */
  attempt(): Promise<Tried<G>>
}

/** This process's queue for a semaphore. `kind` separates the two semaphore types, which share a channel. */
export function permitQueue(
  runtime: LockRuntime,
  kind: 'semaphore' | 'permits',
  { name, title }: { readonly name: string; readonly title: string },
): PermitQueue {
  return runtime.sharedQueue(`${kind} ${name}`, (onEmpty) => {
    const topic: Topic = { family: 'semaphore', name }
    return new PermitQueue({ runtime, title, topic, onEmpty })
  })
}

/** Waits until permits are granted. Returns undefined if the wait times out. @throws the last error */
export async function waitForPermits<G extends object>(wait: PermitWait<G>): Promise<G | undefined> {
  const { runtime, queue, call } = wait
  let mine = queue.join(call)
  try {
    for (; ; mine = false) {
      if (!mine) {
        beginWait(runtime, call)
        mine = (await queue.turn(call)) === 'mine'
      }
      if (!mine) break
      const sinceMs = runtime.clock.now()
      try {
        const tried = await wait.attempt()
        if (tried.grant === 'again') queue.tooLate(call)
        else queue.answered(call, tried)
        if (typeof tried.grant === 'object') return tried.grant
      } catch (error) {
        queue.notServed({ call, error, sinceMs })
      }
      if (call.overdue) break
    }
    queue.throwLastCause(call)
    return undefined
  } finally {
    queue.leave(call)
  }
}
