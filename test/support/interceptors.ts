/** Interceptors and queries for tests that disturb single operations of an `InterceptingEngine`. */
import { newDelivery } from '../../src/engine/engine.ts'
import type { Operation } from '../../src/engine/operations.ts'
import type { ManualClock } from '../../src/util/clock.ts'
import type { InterceptingEngine, Interceptor } from './intercepting-engine.ts'

type OperationName = Operation['op']

/** Applies the interceptor to the next operation with this name. All other operations run normally. */
export function interceptOnce(
  engine: InterceptingEngine,
  name: OperationName,
  interceptor: Interceptor,
): void {
  let used = false
  engine.interceptor = (operation, run, delivery) => {
    if (used || operation.op !== name) return run()
    used = true
    return interceptor(operation, run, delivery)
  }
}

/** Executes the operation, and reports that the client resent it, so that a duplicate may still arrive. */
export const resent: Interceptor = async (_operation, run, delivery) => {
  const reply = await run()
  delivery.atMostOnce = false
  return reply
}

/** Answers with `reply` without executing the operation, which counts as sent exactly once. */
export function replyWith(reply: object): Interceptor {
  return (_operation, _run, delivery) => {
    delivery.sends = 1
    delivery.atMostOnce = true
    return Promise.resolve(reply)
  }
}

/** Executes the operation, then blocks the event loop for `ms` before the reply is read. */
export function blockBeforeReply(clock: ManualClock, ms: number): Interceptor {
  return async (_operation, run) => {
    const reply = await run()
    clock.block(ms)
    return reply
  }
}

/** Returns the operations with this name that the engine has received, in order. */
export function requestsOf<N extends OperationName>(
  engine: InterceptingEngine,
  name: N,
): Extract<Operation, { readonly op: N }>[] {
  return engine.requests.filter(
    (request): request is Extract<Operation, { readonly op: N }> => request.op === name,
  )
}

/** Executes the first operation with this name again, as a delayed duplicate, and returns the reply. */
export function deliverDuplicate(engine: InterceptingEngine, name: OperationName): Promise<unknown> {
  const original = engine.requests.find(({ op }) => op === name)
  if (original === undefined) throw new Error(`The engine has received no ${name} operation`)
  return engine.execute(original, newDelivery())
}
