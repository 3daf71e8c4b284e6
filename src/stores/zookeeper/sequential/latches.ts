import type { Delivery } from '../../../engine/engine.js'
import * as latch from '../../../engine/model/latch.js'
import type { KeyState, Step } from '../../../engine/model/state.js'
import type { LatchOperation, Replies, ReplyOf } from '../../../engine/operations.js'
import type { Numbers } from './numbers.js'

type Steps = {
  readonly [Op in LatchOperation['op']]: (
    state: KeyState,
    operation: Extract<LatchOperation, { readonly op: Op }>,
    nowMs: number,
  ) => Step<Replies[Op]>
}

const STEPS: Steps = {
  'latch.set': latch.set,
  'latch.countDown': latch.countDown,
  'latch.cancel': latch.cancel,
  'latch.delete': latch.remove,
  'latch.inspect': latch.inspect,
}

/** The count-down latch: its model, on a number. */
export function applyToLatch<O extends LatchOperation>(
  operation: O,
  delivery: Delivery,
  numbers: Numbers,
): Promise<ReplyOf<O>> {
  // The compiler cannot see that model and reply belong to this operation; the table pairs them.
  const model = STEPS[operation.op] as unknown as (
    state: KeyState,
    operation: O,
    nowMs: number,
  ) => Step<ReplyOf<O>>
  const step = (state: KeyState, nowMs: number): Step<ReplyOf<O>> => model(state, operation, nowMs)
  return numbers.apply({ name: operation.name, kind: 'latch', step }, delivery)
}
