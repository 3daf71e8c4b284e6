/**
 * Fairness among sibling instances: `Holdfast` instances of one process that wait for the same lock. Between
 * processes, chance decides which is first after a release. Within a process, the holder's reply and the
 * siblings' messages are read in the same event-loop turn and always in the same order, so one instance would
 * win nearly every time. Therefore the least recently served instance tries at once, and each of the others
 * tries a few event-loop turns later.
 */
import type { Engine, Subscription } from '../../engine/engine.js'
import { isGrant } from '../../engine/grants.js'
import type { Operation } from '../../engine/operations.js'
import { afterTurns } from '../../util/defer.js'

/** The event-loop turns needed to read a message that has already arrived and write the next attempt. */
const TURNS_PER_SIBLING = 3
/** Caps the delay: an attempt waits for at most this many siblings. */
const MAX_SIBLINGS_AHEAD = 8

/**
 * Operations that are never delayed for fairness, because the engine's queue or a local hand-off already
 * decides their order.
 */
const ORDERED_OPERATIONS: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
  'fair.acquire',
  'lock.pass',
  'fenced.pass',
])

/** A `Holdfast` instance, identified by the object that sends its commands. */
interface Instance {
  readonly engine: Pick<Engine, 'remote' | 'endpoint'>
}

/**
 * For each server and object name: the subscribed instances, least recently served first, each with its
 * number of subscriptions.
 */
const siblingQueues = new Map<string, Map<Instance, number>>()

/** An instance, and the name of the object that it waits for. */
export interface Contender {
  readonly name: string
  readonly instance: Instance
}

/** Each instance's server address. Cached, because every attempt needs it while any caller is waiting. */
const addresses = new WeakMap<Instance, string>()

/**
 * Returns the key into `siblingQueues`. It includes the server address, because the same name on another
 * server is a different lock.
 */
function keyOf({ name, instance }: Contender): string {
  let address = addresses.get(instance)
  if (address === undefined) {
    address = instance.engine.endpoint?.address ?? ''
    addresses.set(instance, address)
  }
  return `${address} ${name}`
}

/** Adds the instance to the queue of siblings until the returned subscription is closed. */
export function registerSibling({ name, instance }: Contender, subscription: Subscription): Subscription {
  // The memory engine needs no ordering, because it delivers a release message during the release itself.
  if (instance.engine.remote !== true) return subscription
  const key = keyOf({ name, instance })
  const queue = siblingQueues.get(key) ?? new Map<Instance, number>()
  siblingQueues.set(key, queue)
  queue.set(instance, (queue.get(instance) ?? 0) + 1)
  let isOpen = true
  const unregister = (): void => {
    const remainingCount = (queue.get(instance) ?? 0) - 1
    if (remainingCount > 0) queue.set(instance, remainingCount)
    else queue.delete(instance)
    if (queue.size === 0) siblingQueues.delete(key)
  }
  return {
    ...subscription,
    close: () => {
      if (isOpen) unregister()
      isOpen = false
      subscription.close()
    },
  }
}

/**
 * Returns the name of a lock that the operation acquires and that another instance in this process is waiting
 * for, if any.
 */
export function findContestedName(instance: Instance, operation: Operation): string | undefined {
  // The common case is that no caller is waiting.
  if (siblingQueues.size === 0 || ORDERED_OPERATIONS.has(operation.op) || !isGrant(operation))
    return undefined
  return namesOf(operation).find((name) => hasSiblings({ name, instance }))
}

/** An attempt to acquire an object that sibling instances may be waiting for. */
export interface SiblingAttempt<R> extends Contender {
  run(): Promise<R>
  isGrant(result: R): boolean
}

/** Runs the attempt after the siblings ahead in the queue have had time to make theirs. */
export function runFairly<R>(attempt: SiblingAttempt<R>): Promise<R> {
  return hasSiblings(attempt) ? runAfterSiblings(attempt) : attempt.run()
}

async function runAfterSiblings<R>(attempt: SiblingAttempt<R>): Promise<R> {
  const turnCount = TURNS_PER_SIBLING * Math.min(siblingsAhead(attempt), MAX_SIBLINGS_AHEAD)
  if (turnCount > 0) await afterTurns(turnCount)
  const result = await attempt.run()
  if (attempt.isGrant(result)) moveToBack(attempt)
  return result
}

function moveToBack({ name, instance }: Contender): void {
  const queue = siblingQueues.get(keyOf({ name, instance }))
  const subscriptionCount = queue?.get(instance)
  if (queue === undefined || subscriptionCount === undefined) return
  queue.delete(instance)
  queue.set(instance, subscriptionCount)
}

function namesOf(operation: Operation): readonly string[] {
  if ('names' in operation) return operation.names
  return 'name' in operation ? [operation.name] : []
}

function hasSiblings({ name, instance }: Contender): boolean {
  const queue = instance.engine.remote === true ? siblingQueues.get(keyOf({ name, instance })) : undefined
  return queue !== undefined && (queue.size > 1 || !queue.has(instance))
}

function siblingsAhead({ name, instance }: Contender): number {
  const queue = [...(siblingQueues.get(keyOf({ name, instance }))?.keys() ?? [])]
  const index = queue.indexOf(instance)
  return index < 0 ? queue.length : index
}
