import type { Delivery } from '../../../engine/engine.ts'
import type { Handlers, LatchOperation } from '../../../engine/operations.ts'
import { latchChannel, requestKey, latchRoundKey } from '../names.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** The handlers for count-down latch operations. */
export const latchHandlers: Handlers<LatchOperation, [ScriptRunner, Delivery], true> = {
  'latch.set': ({ count, ttlMs, requestMs, overwrites, ...target }, runner, delivery) =>
    runner.send(
      scripts.latchSet,
      { ...commonArgs(target, runner), count, ttlMs, requestMs, overwrites: overwrites === true ? 1 : 0 },
      delivery,
    ),
  'latch.countDown': ({ requestMs, ...target }, runner, delivery) =>
    runner
      .send(scripts.latchCountDown, { ...commonArgs(target, runner), requestMs }, delivery)
      .then((reply) => (reply.outcome === 'counted' ? { ...reply, left: Number(reply.left) } : reply)),
  'latch.cancel': ({ requestMs, ...target }, runner, delivery) =>
    runner.send(scripts.latchCancel, { ...commonArgs(target, runner), requestMs }, delivery),
  'latch.delete': ({ requestMs, ...target }, runner, delivery) =>
    runner.send(scripts.latchDelete, { ...commonArgs(target, runner), requestMs }, delivery),
  'latch.inspect': ({ name }, runner, delivery) =>
    runner.send(scripts.latchInspect, { latch: name, round: latchRoundKey(name) }, delivery).then((reply) => {
      if (reply.outcome === 'wrongType') return reply
      const round = reply.round === '' ? undefined : reply.round
      return reply.outcome === 'counted'
        ? { ...reply, count: Number(reply.count), round }
        : { ...reply, round }
    }),
}

function commonArgs(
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
    round: latchRoundKey(name),
    channel: latchChannel(name),
    publish,
  }
}
