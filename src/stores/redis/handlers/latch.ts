import type { Delivery } from '../../../engine/engine.js'
import type { Handlers, LatchOperation } from '../../../engine/operations.js'
import { latchChannel, requestKey, roundKey } from '../names.js'
import * as scripts from '../scripts.js'
import { countReply } from './semaphore.js'
import type { ScriptRunner } from './script-runner.js'

/** The latch's operations as scripts. */
export const latchCommands: Handlers<LatchOperation, [ScriptRunner, Delivery], true> = {
  'latch.set': ({ count, ttlMs, requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.latchSet, { ...keys(on, runner), count, ttlMs, requestMs }, delivery),
  'latch.countDown': ({ requestMs, ...on }, runner, delivery) =>
    runner
      .send(scripts.latchCountDown, { ...keys(on, runner), requestMs }, delivery)
      .then((reply) => (reply.outcome === 'counted' ? { ...reply, left: Number(reply.left) } : reply)),
  'latch.cancel': ({ requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.latchCancel, { ...keys(on, runner), requestMs }, delivery),
  'latch.delete': ({ requestMs, ...on }, runner, delivery) =>
    runner.send(scripts.latchDelete, { ...keys(on, runner), requestMs }, delivery),
  'latch.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.latchInspect, { latch: name }, delivery).then(countReply),
}

function keys(
  { name, request }: { readonly name: string; readonly request: string },
  { publish }: ScriptRunner,
): {
  readonly latch: string
  readonly request: string
  readonly round: string
  readonly channel: string
  readonly publish: string
} {
  return {
    latch: name,
    request: requestKey(name, request),
    round: roundKey(name),
    channel: latchChannel(name),
    publish,
  }
}
