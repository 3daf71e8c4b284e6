import type { SemaphoreDeleteReply } from '../engine/operations.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { returning } from './semaphore/held-permits.js'
import { change, newRequest, type Subject } from '../lease/commands/request.js'

/** Deletes a semaphore's counter, at most once. @throws UnavailableError, WrongTypeError, ClosedError */
export function deleteNumber(
  runtime: LockRuntime,
  subject: Subject,
): Promise<Exclude<SemaphoreDeleteReply, { readonly outcome: 'foreign' | 'dead' }>> {
  const operation = { op: 'semaphore.delete', ...newRequest(runtime, subject) } as const
  return change(runtime, subject, {
    send: (delivery, terms) => runtime.commands.send(operation, delivery, terms),
    undo: returning(runtime, { subject, request: operation.request, permits: 0 }),
  })
}
