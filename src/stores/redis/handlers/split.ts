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
interface Ways<R> {
  readonly names: readonly string[]
  readonly together: () => Promise<R>
  readonly apart: () => Promise<R>
}

/** Wraps the handler of a renewal. */
export function splitRenewal<O extends { readonly holds: readonly HeldName[] }>(
  renew: Handler<O, RenewReply>,
): Handler<O, RenewReply> {
  return (operation, runner, delivery) =>
    send(runner, delivery, {
      names: operation.holds.map(({ name }) => name),
      together: () => renew(operation, runner, delivery),
      apart: async () => {
        const parts = operation.holds.map((hold) => renew({ ...operation, holds: [hold] }, runner, delivery))
        return { results: (await allOf(parts, delivery)).flatMap(({ results }) => results) }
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
      send<MultiAcquireReply>(runner, delivery, {
        names: operation.names,
        together: () => acquire(operation, runner, delivery),
        apart: async () => {
          const parts = operation.names.map((name) =>
            acquire({ ...operation, names: [name] }, runner, delivery),
          )
          // The delivery does not count as sent once, so the caller undoes the other parts after a refusal.
          for (const [index, reply] of (await allOf(parts, delivery)).entries())
            if (reply.outcome !== 'granted') return { ...reply, index }
          return { outcome: 'granted' }
        },
      }),
    'multi.release': (operation, runner, delivery) =>
      send(runner, delivery, {
        names: operation.names,
        together: () => release(operation, runner, delivery),
        apart: async () => {
          const parts = operation.names.map((name) =>
            release({ ...operation, names: [name] }, runner, delivery),
          )
          return { results: (await allOf(parts, delivery)).flatMap(({ results }) => results) }
        },
      }),
  }
}

type LookHandler = Handlers<WatchOperation, [ScriptRunner, Delivery], true>['watch.look']

/** Wraps the handler that reads watched keys. */
export function splitLook(look: LookHandler): LookHandler {
  return (operation, runner, delivery) =>
    send(runner, delivery, {
      names: operation.keys,
      together: () => look(operation, runner, delivery),
      apart: async () => {
        const parts = operation.keys.map((key) => look({ ...operation, keys: [key] }, runner, newDelivery()))
        return { looks: (await Promise.all(parts)).flatMap(({ looks }) => looks) }
      },
    })
}

async function send<R>({ topology }: ScriptRunner, delivery: Delivery, ways: Ways<R>): Promise<R> {
  const { names, together, apart } = ways
  const fits = (): boolean => new Set(names.map((name) => topology.batchKey(name))).size <= 1
  if (topology.needsProbe && new Set(names).size > 1) {
    await topology.probe()
    if (delivery.abandoned) throw givenUp()
  }
  if (!topology.mayBeSingle) return fits() ? together() : apart()
  try {
    return await together()
  } catch (error) {
    // A CROSSSLOT error has changed the batch keys.
    if (!(error instanceof EngineError) || error.outcome !== 'not-applied' || fits()) throw error
    noteNoEffect(delivery)
    return apart()
  }
}

/** Awaits all parts. If one fails, the others may have been applied, so the outcome of the whole is unknown. */
async function allOf<R>(parts: readonly Promise<R>[], delivery: Delivery): Promise<readonly R[]> {
  await Promise.allSettled(parts)
  noteOnce(delivery, false)
  try {
    return await Promise.all(parts)
  } catch (error) {
    if (!(error instanceof EngineError)) throw error
    const { message, kind, cause, shortfall } = error
    throw new EngineError(message, { kind, outcome: 'unknown', cause, shortfall })
  }
}
