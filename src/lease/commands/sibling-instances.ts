/**
 * Fairness among `Holdfast` instances of one process that want the same lock. Between processes, chance
 * decides who is first after a release. Within a process, the holder's reply and the others' messages are
 * read in the same event-loop turn, always in the same order, so one instance would win nearly every time.
 * Instances therefore take turns: the least recently served tries at once, and each of the others a few
 * event-loop turns later.
 */
import type { Engine, Subscription } from '../../engine/engine.js'
import { isGrant } from '../../engine/grants.js'
import type { Operation } from '../../engine/operations.js'
import { afterTurns } from '../../util/defer.js'

/** The event-loop turns needed to read a message that has already arrived and write the next attempt. */
const TURNS_PER_SIBLING = 3
/** Caps the delay: an attempt waits for at most this many neighbours. */
const MAX_SIBLINGS_AHEAD = 8

/** Operations that have their own order: the engine's queue, or a hand-off within the process. */
const ORDERED_OPERATIONS: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
  'fair.acquire',
  'lock.pass',
  'fenced.pass',
])

/** A sender of commands with its own client. */
interface Instance {
  readonly engine: Pick<Engine, 'remote' | 'endpoint'>
}

/**
 * Per server and object name: the subscribed neighbours, least recently served first, each with its number of
 * queues.
 */
const siblingQueues = new Map<string, Map<Instance, number>>()

/** A neighbour and the name of the object it wants. */
export interface Contender {
  readonly name: string
  readonly instance: Instance
}

/** Each neighbour's server address. Cached, because every attempt needs it while any caller is waiting. */
const addresses = new WeakMap<Instance, string>()

/** Includes the address, because the same name on another server is a different lock. */
function keyOf({ name, instance: who }: Contender): string {
  let address = addresses.get(who)
  if (address === undefined) {
    address = who.engine.endpoint?.address ?? ''
    addresses.set(who, address)
  }
  return `${address} ${name}`
}

/** Registers the neighbour for taking turns until the returned subscription is closed. */
export function registerSibling(
  { name, instance: who }: Contender,
  subscription: Subscription,
): Subscription {
  // The memory engine delivers a release message during the release itself.
  if (who.engine.remote !== true) return subscription
  const key = keyOf({ name, instance: who })
  const queue = siblingQueues.get(key) ?? new Map<Instance, number>()
  siblingQueues.set(key, queue)
  queue.set(who, (queue.get(who) ?? 0) + 1)
  let open = true
  const unregister = (): void => {
    const remaining = (queue.get(who) ?? 0) - 1
    if (remaining > 0) queue.set(who, remaining)
    else queue.delete(who)
    if (queue.size === 0) siblingQueues.delete(key)
  }
  return {
    ...subscription,
    close: () => {
      if (open) unregister()
      open = false
      subscription.close()
    },
  }
}

/** Returns a name that the operation acquires and another neighbour is waiting for, if there is one. */
export function contestedName(instance: Instance, operation: Operation): string | undefined {
  // The common case is that no caller is waiting.
  if (siblingQueues.size === 0 || ORDERED_OPERATIONS.has(operation.op) || !isGrant(operation))
    return undefined
  return namesOf(operation).find((name) => hasSiblings({ name, instance }))
}

/** One attempt to acquire the object. */
export interface SiblingAttempt<R> extends Contender {
  run(): Promise<R>
  isGrant(result: R): boolean
}

/** Runs the attempt after the neighbours ahead have had time to make theirs. */
export function runFairly<R>(attempt: SiblingAttempt<R>): Promise<R> {
  return hasSiblings(attempt) ? runAfterSiblings(attempt) : attempt.run()
}

async function runAfterSiblings<R>(attempt: SiblingAttempt<R>): Promise<R> {
  const turns = TURNS_PER_SIBLING * Math.min(siblingsAhead(attempt), MAX_SIBLINGS_AHEAD)
  if (turns > 0) await afterTurns(turns)
  const result = await attempt.run()
  if (attempt.isGrant(result)) moveToBack(attempt)
  return result
}

function moveToBack({ name, instance: who }: Contender): void {
  const queue = siblingQueues.get(keyOf({ name, instance: who }))
  const subscriptions = queue?.get(who)
  if (queue === undefined || subscriptions === undefined) return
  queue.delete(who)
  queue.set(who, subscriptions)
}

function namesOf(operation: Operation): readonly string[] {
  if ('names' in operation) return operation.names
  return 'name' in operation ? [operation.name] : []
}

function hasSiblings({ name, instance: who }: Contender): boolean {
  const queue = who.engine.remote === true ? siblingQueues.get(keyOf({ name, instance: who })) : undefined
  return queue !== undefined && (queue.size > 1 || !queue.has(who))
}

function siblingsAhead({ name, instance: who }: Contender): number {
  const queue = [...(siblingQueues.get(keyOf({ name, instance: who }))?.keys() ?? [])]
  const index = queue.indexOf(who)
  return index < 0 ? queue.length : index
}
