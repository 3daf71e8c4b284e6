import { newDelivery } from '../../engine/engine.js'
import type { QueuedReply } from '../../engine/operations.js'
import type { LockCall } from '../waiting/lock-call.js'
import { SILENT_HEAD_MS } from './engine-queue.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'

/** Per call: the head that it saw while the lock was free, and since when. */
const seen = new WeakMap<LockCall, { readonly head: string; readonly sinceMs: number }>()

/**
 * Tracks how long a free lock has been reserved for the head of the engine's queue. A head that does not
 * claim it may have been killed, and would keep its place for minutes. The engine is then asked to skip that
 * head, unless its channel still has a subscriber.
 */
export function noteSilentHead(runtime: LockRuntime, call: LockCall, { ttlMs, head }: QueuedReply): void {
  const before = seen.get(call)
  const nowMs = runtime.clock.now()
  if (ttlMs !== -2 || head === call.owner) seen.delete(call)
  else if (before?.head !== head) seen.set(call, { head, sinceMs: nowMs })
  else if (nowMs - before.sinceMs >= SILENT_HEAD_MS) {
    seen.set(call, { head, sinceMs: nowMs })
    skip(runtime, call, head)
  }
}

/** Fire and forget: if the command fails, a later attempt sends it again. */
function skip({ clock, commands }: LockRuntime, { target }: LockCall, owner: string): void {
  const terms = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive: false }
  commands.send({ op: 'fair.skip', name: target.name, owner }, newDelivery(), terms).catch(() => undefined)
}
