import type { Delivery } from '../../../engine/engine.ts'
import type {
  CountReply,
  WrongTypeReply,
  Handlers,
  SemaphoreAcquireReply,
  SemaphoreOperation,
} from '../../../engine/operations.ts'
import { permitsOptionKey, requestKey, reservationKey, semaphoreChannel } from '../names.ts'
import * as scripts from '../scripts.ts'
import { IGNORE_RESERVATIONS, type ScriptRunner } from './script-runner.ts'

/** The handlers for counting semaphore operations. */
export const semaphoreHandlers: Handlers<SemaphoreOperation, [ScriptRunner, Delivery], true> = {
  'semaphore.acquire': (
    { permits, initial, requestMs, waitedMs = IGNORE_RESERVATIONS, ...target },
    runner,
    delivery,
  ) => {
    const reservation = reservationKey('semaphore', target.name)
    const args = { ...commonArgs(target, runner), reservation, permits, initial, requestMs, waitedMs }
    return runner.send(scripts.semaphoreAcquire, args, delivery).then(toAcquireReply)
  },
  'semaphore.end': ({ permits, requestMs, ...target }, runner, delivery) =>
    runner.send(scripts.semaphoreEnd, { ...commonArgs(target, runner), permits, requestMs }, delivery),
  'semaphore.add': ({ permits, initial, requestMs, ...target }, runner, delivery) =>
    runner.send(
      scripts.semaphoreAdd,
      { ...commonArgs(target, runner), permits, initial, requestMs },
      delivery,
    ),
  'semaphore.drain': ({ initial, requestMs, ...target }, runner, delivery) =>
    runner
      .send(scripts.semaphoreDrain, { ...commonArgs(target, runner), initial, requestMs }, delivery)
      .then((reply) => (reply.outcome === 'drained' ? { ...reply, permits: Number(reply.permits) } : reply)),
  'semaphore.set': ({ permits, ttlMs, requestMs, ...target }, runner, delivery) =>
    runner.send(scripts.semaphoreSet, { ...commonArgs(target, runner), permits, ttlMs, requestMs }, delivery),
  'semaphore.delete': ({ requestMs, ...target }, runner, delivery) =>
    runner.send(
      scripts.semaphoreDelete,
      { ...commonArgs(target, runner), option: permitsOptionKey(target.name), requestMs },
      delivery,
    ),
  'semaphore.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.semaphoreInspect, { semaphore: name }, delivery).then(toCountReply),
}

function toAcquireReply(reply: scripts.SemaphoreAcquireReply | WrongTypeReply): SemaphoreAcquireReply {
  switch (reply.outcome) {
    case 'granted':
      return { outcome: 'granted', left: Number(reply.left) }
    case 'busy':
      return { outcome: 'busy', available: Number(reply.available) }
    default:
      return reply
  }
}

/** Converts the count in a semaphore inspection from a string to a number. */
function toCountReply(reply: scripts.SemaphoreInspectReply | WrongTypeReply): CountReply {
  return reply.outcome === 'counted' ? { outcome: 'counted', count: Number(reply.count) } : reply
}

function commonArgs(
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
