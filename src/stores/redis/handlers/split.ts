/**
 * Operations on several names. Callers group names by `Engine.batchKey`, which may change before the operation is
 * sent. These wrappers check the group again, and split it if its keys may be on different servers.
 */
import { newDelivery, noteNoEffect, noteOnce, type Delivery } from '../../../engine/delivery.js'
import { EngineError, givenUp } from '../../../engine/engine.js'
import type { Handlers, HeldName, MultiAcquireReply, RenewReply } from '../../../engine/operations.js'
import type { MultiOperation, WatchOperation } from '../../../engine/operations.js'
import type { ScriptRunner } from './script-runner.js'

type Handler<O, R> = (operation: O, runner: ScriptRunner, delivery: Delivery) => Promise<R>

/** How to send one operation in one script, or in one for each name. */
interface SplitPlan<R> {
  readonly names: readonly string[]
  readonly sendCombined: () => Promise<R>
  readonly sendSeparately: () => Promise<R>
}

/** Wraps the handler of a renewal. */
export function splitRenewal<O extends { readonly holds: readonly HeldName[] }>(
  renew: Handler<O, RenewReply>,
): Handler<O, RenewReply> {
  return (operation, runner, delivery) =>
    sendOrSplit(runner, delivery, {
      names: operation.holds.map(({ name }) => name),
      sendCombined: () => renew(operation, runner, delivery),
      sendSeparately: async () => {
        const replies = operation.holds.map((hold) =>
          renew({ ...operation, holds: [hold] }, runner, delivery),
        )
        return { results: (await awaitAll(replies, delivery)).flatMap(({ results }) => results) }
      },
    })
}

type MultiHandlers = Handlers<MultiOperation, [ScriptRunner, Delivery], true>

/** Wraps the handlers of a multi lock. */
export function splitMulti({
  'multi.acquire': acquire,
  'multi.release': release,
}: MultiHandlers): MultiHandlers {
  return {
    'multi.acquire': (operation, runner, delivery) =>
      sendOrSplit<MultiAcquireReply>(runner, delivery, {
        names: operation.names,
        sendCombined: () => acquire(operation, runner, delivery),
        sendSeparately: async () => {
          const replies = operation.names.map((name) =>
            acquire({ ...operation, names: [name] }, runner, delivery),
          )
          // The delivery does not count as sent once, so the caller undoes the other parts after a refusal.
          for (const [index, reply] of (await awaitAll(replies, delivery)).entries())
            if (reply.outcome !== 'granted') return { ...reply, index }
          return { outcome: 'granted' }
        },
      }),
    'multi.release': (operation, runner, delivery) =>
      sendOrSplit(runner, delivery, {
        names: operation.names,
        sendCombined: () => release(operation, runner, delivery),
        sendSeparately: async () => {
          const replies = operation.names.map((name) =>
            release({ ...operation, names: [name] }, runner, delivery),
          )
          return { results: (await awaitAll(replies, delivery)).flatMap(({ results }) => results) }
        },
      }),
  }
}

type SnapshotHandler = Handlers<WatchOperation, [ScriptRunner, Delivery], true>['watch.look']

/** Wraps the handler that reads watched keys. */
export function splitSnapshot(readSnapshots: SnapshotHandler): SnapshotHandler {
  return (operation, runner, delivery) =>
    sendOrSplit(runner, delivery, {
      names: operation.keys,
      sendCombined: () => readSnapshots(operation, runner, delivery),
      sendSeparately: async () => {
        const replies = operation.keys.map((key) =>
          readSnapshots({ ...operation, keys: [key] }, runner, newDelivery()),
        )
        return { looks: (await Promise.all(replies)).flatMap(({ looks }) => looks) }
      },
    })
}

async function sendOrSplit<R>(
  { topology }: ScriptRunner,
  delivery: Delivery,
  plan: SplitPlan<R>,
): Promise<R> {
  const { names, sendCombined: together, sendSeparately: apart } = plan
  const sharesBatchKey = (): boolean => new Set(names.map((name) => topology.batchKey(name))).size <= 1
  if (topology.needsProbe && new Set(names).size > 1) {
    await topology.probe()
    if (delivery.abandoned) throw givenUp()
  }
  if (!topology.mayBeSingleServer) return sharesBatchKey() ? together() : apart()
  try {
    return await together()
  } catch (error) {
    // A CROSSSLOT error has changed the batch keys.
    if (!(error instanceof EngineError) || error.outcome !== 'not-applied' || sharesBatchKey()) throw error
    noteNoEffect(delivery)
    return apart()
  }
}

/** Awaits all parts. If one fails, the others may have been applied, so the outcome of the whole is unknown. */
async function awaitAll<R>(replies: readonly Promise<R>[], delivery: Delivery): Promise<readonly R[]> {
  await Promise.allSettled(replies)
  noteOnce(delivery, false)
  try {
    return await Promise.all(replies)
  } catch (error) {
    if (!(error instanceof EngineError)) throw error
    const { message, kind, cause, shortfall } = error
    throw new EngineError(message, { kind, outcome: 'unknown', cause, shortfall })
  }
}
