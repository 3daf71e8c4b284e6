/** Runs the tick model on ZooKeeper, with optimistic concurrency. */
import type { Clock } from '../../../util/clock.js'
import { recordSend, type Delivery } from '../../../engine/delivery.js'
import { abandonedError } from '../../../engine/engine.js'
import { FREE, type KeyState } from '../../../engine/model/state.js'
import { claim, decodeTick, encodeTick, inspect } from '../../../engine/model/tick.js'
import type { ReplyOf, TickOperation } from '../../../engine/operations.js'
import type { SessionAdapter, StoredTick } from './adapter.js'

/** Applies an operation to a job's tick record, and resolves to the reply. */
export async function applyToTick(
  operation: TickOperation,
  delivery: Delivery,
  { session, clock }: { readonly session: SessionAdapter; readonly clock: Clock },
): Promise<ReplyOf<TickOperation>> {
  const { name } = operation
  // A read may lag behind the leader. That is safe, because the claim that follows is a compare-and-set.
  if (operation.op === 'tick.inspect') return inspect(stateOf(await session.ticks.read(name))).reply
  for (;;) {
    // Reading the clock is a write, so it also recreates a missing root and makes the next read current.
    const wallMs = await session.readClock()
    const stored = await session.ticks.read(name)
    const before = stateOf(stored)
    const { state, reply } = claim(before, operation, wallMs)
    if (state === before) return reply
    if (delivery.abandoned) throw abandonedError()
    recordSend(delivery, clock.now())
    if (await session.ticks.write(name, encodeTick(operation), stored)) return reply
  }
}

function stateOf(stored: StoredTick | undefined): KeyState {
  return stored === undefined ? FREE : decodeTick(stored.text)
}
