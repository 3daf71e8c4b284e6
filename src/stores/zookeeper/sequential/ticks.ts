/** Runs the tick model on ZooKeeper, with optimistic concurrency. */
import type { Clock } from '../../../util/clock.ts'
import type { Delivery } from '../../../engine/delivery.ts'
import { FREE } from '../../../engine/model/state.ts'
import {
  claim,
  decodeRun,
  decodeTick,
  encodeTick,
  inspect,
  inspectClock,
  inspectRecord,
  replaceRecord,
} from '../../../engine/model/tick.ts'
import type { ReplyOf, TickOperation } from '../../../engine/operations.ts'
import type { ZnodeSession } from '../znodes/session.ts'
import { beginWrite } from './shared.ts'

/** Applies an operation to a job's record, and resolves to the reply. */
export async function applyToTick(
  operation: TickOperation,
  delivery: Delivery,
  { session, clock }: { readonly session: ZnodeSession; readonly clock: Clock },
): Promise<ReplyOf<TickOperation>> {
  const { op, name } = operation
  for (;;) {
    // Reading the clock is a write, so it also recreates a missing root.
    const wallMs = op === 'tick.claim' || op === 'clock.inspect' ? await session.readClock() : 0
    const stored = await session.ticks.read(name)
    const decode = op.startsWith('record.') ? decodeRun : decodeTick
    const before = stored === undefined ? FREE : decode(stored.text)
    if (op === 'tick.inspect') return inspect(before).reply
    if (op === 'clock.inspect') return inspectClock(before, wallMs)
    if (op === 'record.inspect') return inspectRecord(before)
    const { state, reply } =
      op === 'tick.claim' ? claim(before, operation, wallMs) : replaceRecord(before, operation)
    if (state === before) return reply
    beginWrite(delivery, clock)
    const text = op === 'tick.claim' ? encodeTick(operation) : operation.text
    if (await session.ticks.write(name, text, stored)) return reply
  }
}
