import type { Topic } from '../../engine/engine.js'
import { beginWait } from '../commands/call-events.js'
import type { LockRuntime } from './lock-runtime.js'
import { PermitQueue, type Free, type Waiter } from './permit-queue.js'

/** What one attempt came to. */
export interface Tried<G extends object> extends Free {
  /** Undefined: there were too few permits; `again`: it came too late, and was given back. */
  readonly grant: G | 'again' | undefined
}

/** One call in the line of its process. */
export interface PermitWait<G extends object> {
  readonly runtime: LockRuntime
  readonly queue: PermitQueue
  readonly call: Waiter
  /** Tries once. */
  attempt(): Promise<Tried<G>>
}

/** The line of a process for one semaphore; `kind` keeps apart those that have a channel in common. */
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

/** Waits until permits are granted. Undefined: the waiting is over. @throws the last error */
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
