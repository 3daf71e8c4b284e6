import type { Delivery } from '../../../engine/engine.js'
import type {
  CountReply,
  ForeignReply,
  Handlers,
  SemaphoreAcquireReply,
  SemaphoreOperation,
} from '../../../engine/operations.js'
import { requestKey, reservationKey, semaphoreChannel } from '../names.js'
import * as scripts from '../scripts.js'
import { EXEMPT, type ScriptRunner } from './script-runner.js'

/** The semaphore's operations as scripts. */
export const semaphoreCommands: Handlers<SemaphoreOperation, [ScriptRunner, Delivery], true> = {
  'semaphore.acquire': ({ permits, initial, requestMs, waitedMs = EXEMPT, ...on }, runner, delivery) => {
    const reservation = reservationKey('semaphore', on.name)
    const args = { ...keys(on, runner), reservation, permits, initial, requestMs, waitedMs }
    return runner.send(scripts.semaphoreAcquire, args, delivery).then(acquireReply)
  },
  'semaphore.end': ({ permits, requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.semaphoreEnd, { ...keys(on, runner), permits, requestMs }, delivery),
  'semaphore.add': ({ permits, initial, requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.semaphoreAdd, { ...keys(on, runner), permits, initial, requestMs }, delivery),
  'semaphore.drain': ({ initial, requestMs, ...on }, runner, delivery) =>
    runner
      .send(scripts.semaphoreDrain, { ...keys(on, runner), initial, requestMs }, delivery)
      .then((reply) => (reply.outcome === 'drained' ? { ...reply, permits: Number(reply.permits) } : reply)),
  'semaphore.set': ({ permits, ttlMs, requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.semaphoreSet, { ...keys(on, runner), permits, ttlMs, requestMs }, delivery),
  'semaphore.delete': ({ requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.semaphoreDelete, { ...keys(on, runner), requestMs }, delivery),
  'semaphore.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.semaphoreInspect, { semaphore: name }, delivery).then(countReply),
}

function acquireReply(reply: scripts.SemaphoreAcquireReply | ForeignReply): SemaphoreAcquireReply {
  switch (reply.outcome) {
    case 'granted':
      return { outcome: 'granted', left: Number(reply.left) }
    case 'busy':
      return { outcome: 'busy', available: Number(reply.available) }
    default:
      return reply
  }
}

/** Reads what a look at a number answers. */
export function countReply(reply: scripts.SemaphoreInspectReply | ForeignReply): CountReply {
  return reply.outcome === 'counted' ? { outcome: 'counted', count: Number(reply.count) } : reply
}

function keys(
  { name, request }: { readonly name: string; readonly request: string },
  { publish }: ScriptRunner,
): {
  readonly semaphore: string
  readonly request: string
  readonly channel: string
  readonly publish: string
} {
  return { semaphore: name, request: requestKey(name, request), channel: semaphoreChannel(name), publish }
}
