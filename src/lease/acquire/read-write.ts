import { UpgradeError } from '../../errors.js'
import { attempt } from './attempt.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import { ReadWriteOrder } from '../waiting/read-write-order.js'
import type { HeldLease } from '../hold/lease.js'
import type { RetryPlan } from '../waiting/poll-schedule.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { reads, type EnclosingLease } from '../hold/scope.js'
import { typeOf, type Target } from '../targets/target.js'
import { EXCLUSIVE, tryBeside, waitInQueue, waitTogether, type Attempting } from './wait.js'
import { Outage } from '../waiting/outage.js'
import { sleep } from '../commands/sleep.js'

/** The next caller in the queue is held back too, so it needs no particular time to retry. */
const HELD_BACK: RetryPlan = { untilMs: 0, floorMs: 50, capMs: 5_000 }

/** Read attempts. The lock is shared, so the first reader to get it lets the other local readers try. */
export const READING: Attempting<HeldLease> = {
  attempt: attemptToRead,
  granted: (_runtime, _call, queue) => {
    queue.answered()
  },
  letIn: ({ reader }) => {
    reader?.letIn()
  },
}

/** Attempts to write. */
const WRITING: Attempting<HeldLease> = { ...EXCLUSIVE, attempt: attemptToWrite }

/** How this lock is attempted, as its entry in the table of lock types decides. */
export function attemptingOf(target: Target): Attempting<HeldLease> {
  const { keyspace, reading } = typeOf(target)
  if (keyspace !== 'read-write') return EXCLUSIVE
  return reading === true ? READING : WRITING
}

/**
 * Acquires a read lock concurrently with other readers, unless some are already queued or a writer has
 * precedence.
 */
export function waitToRead(runtime: LockRuntime, call: LockCall): Promise<HeldLease | Busy> {
  // A caller that already reads must not queue behind readers that are held back.
  if (reads(call.from, call.target)) return tryBeside(runtime, call, READING)
  const held = orderOf(runtime, call.target)?.holdsBack() === true
  return held ? waitInQueue(runtime, call, READING) : waitTogether(runtime, call, READING)
}

/**
 * Picks the lease to enter when `outer` holds the other side of the same read/write lock. A read inside a
 * write is admitted alongside it. A write inside a read can only re-enter a write that encloses both.
 * @throws UpgradeError
 */
export function acrossSides(runtime: LockRuntime, target: Target, outer: EnclosingLease): EnclosingLease {
  const same = runtime.scope.find(target, ({ hold }) => hold.target.type === target.type)
  if (same !== undefined) return same
  if (target.type === 'write') throw new UpgradeError(target.title)
  return outer
}

/**
 * Takes the read lock inside the caller's write lock, without queueing. As in Redisson, the first such read
 * uses the writer's owner. `closed` means that the server no longer has the write lock.
 */
export async function downgrade(
  runtime: LockRuntime,
  call: LockCall,
  { hold }: HeldLease,
): Promise<HeldLease | Busy | 'closed'> {
  const { clock } = runtime
  const { reader } = call
  reader?.beside(hold.owner)
  if (hold.lendOwner()) call.become(hold.owner)
  const outage = new Outage(runtime)
  for (;;) {
    const pauseMs = outage.nextPause()
    try {
      const result = await READING.attempt(runtime, call)
      if (result !== 'again') return result instanceof Busy ? lost() : result
    } catch (error) {
      outage.judge({ call, error, sinceMs: call.startedMs })
      if (pauseMs >= Math.min(call.restMs, outage.patienceMs(call))) throw error
    }
    await sleep(call, { clock, ms: Math.min(pauseMs, call.restMs) })
    if (call.fired) throw call.reason
  }

  function lost(): 'closed' {
    runtime.watchdog.renewSoon(hold)
    reader?.beside('')
    return 'closed'
  }
}

async function attemptToRead(runtime: LockRuntime, call: LockCall): Promise<HeldLease | Busy | 'again'> {
  const { target, options } = call
  const order = orderOf(runtime, target)
  const letIn = call.reader?.takePrecedence() === true
  // A caller that already reads must not be held back for a writer that is waiting for that read.
  if (!letIn && order?.holdsBack() === true && !reads(call.from, target)) {
    if (options.waitTimeMs === 0) return new Busy(undefined)
    runtime.longWaits.begin()
    await order.admission(call)
    if (call.fired) throw call.reason
    if (call.overdue) return new Busy(call.seen, HELD_BACK)
  }
  const writes = order?.writes ?? 0
  const result = await attempt(runtime, call)
  if (result === 'again') return result
  if (result instanceof Busy) readerIsBusy(runtime, call, writes)
  else {
    orderFor(runtime, target).entered('read', result.hold)
    if (runtime.queues.has(target)) runtime.queues.open(target).open()
  }
  return result
}

function readerIsBusy(runtime: LockRuntime, call: LockCall, writes: number): void {
  orderOf(runtime, call.target)?.readerRefused(writes)
  if (call.options.waitTimeMs > 0) orderFor(runtime, call.target).readerWaits(call)
}

async function attemptToWrite(runtime: LockRuntime, call: LockCall): Promise<HeldLease | Busy | 'again'> {
  const { target, options } = call
  const yielding = orderOf(runtime, target)?.yieldToReaders(call)
  // A needless `await` would let later callers in the same turn go first.
  if (yielding !== undefined) await yielding
  if (call.fired) throw call.reason
  const result = await attempt(runtime, call)
  if (result === 'again') return result
  if (!(result instanceof Busy)) orderFor(runtime, target).entered('write', result.hold)
  else if (options.waitTimeMs > 0) orderFor(runtime, target).writerWaits(call)
  return result
}

function orderOf(runtime: LockRuntime, { name }: Target): ReadWriteOrder | undefined {
  return runtime.readWriteOrders.get(name)
}

function orderFor(runtime: LockRuntime, target: Target): ReadWriteOrder {
  const { name, title } = target
  const existing = runtime.readWriteOrders.get(name)
  if (existing !== undefined) return existing
  const order = new ReadWriteOrder({
    clock: runtime.clock,
    longestMs: runtime.settings.lockWatchdogTimeout,
    attemptMs: runtime.commands.timeoutMs,
    poke: (type) => {
      const side = { type, name, title }
      if (runtime.queues.has(side)) runtime.queues.open(side).poke()
    },
    onIdle: () => {
      if (runtime.readWriteOrders.get(name) === order) runtime.readWriteOrders.delete(name)
    },
  })
  runtime.readWriteOrders.set(name, order)
  return order
}
