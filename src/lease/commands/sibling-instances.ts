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
const TURNS = 3
/** Caps the delay: an attempt waits for at most this many neighbours. */
const MOST_AHEAD = 8

/** Operations that have their own order: the engine's queue, or a hand-off within the process. */
const IN_ORDER: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
  'fair.acquire',
  'lock.pass',
  'fenced.pass',
])

/** A sender of commands with its own client. */
interface Neighbour {
  readonly engine: Pick<Engine, 'linked' | 'whereabouts'>
}

/**
 * Per server and object name: the subscribed neighbours, least recently served first, each with its number of
 * queues.
 */
const lines = new Map<string, Map<Neighbour, number>>()

/** A neighbour and the name of the object it wants. */
export interface Wanted {
  readonly name: string
  readonly who: Neighbour
}

/** Each neighbour's server address. Cached, because every attempt needs it while any caller is waiting. */
const addresses = new WeakMap<Neighbour, string>()

/** Includes the address, because the same name on another server is a different lock. */
function keyOf({ name, who }: Wanted): string {
  let address = addresses.get(who)
  if (address === undefined) {
    address = who.engine.whereabouts?.address ?? ''
    addresses.set(who, address)
  }
  return `${address} ${name}`
}

/** Registers the neighbour for taking turns until the returned subscription is closed. */
export function amongNeighbours({ name, who }: Wanted, subscription: Subscription): Subscription {
  // The memory engine delivers a release message during the release itself.
  if (who.engine.linked !== true) return subscription
  const key = keyOf({ name, who })
  const line = lines.get(key) ?? new Map<Neighbour, number>()
  lines.set(key, line)
  line.set(who, (line.get(who) ?? 0) + 1)
  let open = true
  const leave = (): void => {
    const left = (line.get(who) ?? 0) - 1
    if (left > 0) line.set(who, left)
    else line.delete(who)
    if (line.size === 0) lines.delete(key)
  }
  return {
    ...subscription,
    close: () => {
      if (open) leave()
      open = false
      subscription.close()
    },
  }
}

/** Returns a name that the operation acquires and another neighbour is waiting for, if there is one. */
export function contested(who: Neighbour, operation: Operation): string | undefined {
  // The common case is that no caller is waiting.
  if (lines.size === 0 || IN_ORDER.has(operation.op) || !isGrant(operation)) return undefined
  return namesOf(operation).find((name) => hasOthers({ name, who }))
}

/** One attempt to acquire the object. */
export interface Attempt<R> extends Wanted {
  run(): Promise<R>
  isGrant(result: R): boolean
}

/** Runs the attempt after the neighbours ahead have had time to make theirs. */
export function inTurn<R>(attempt: Attempt<R>): Promise<R> {
  return hasOthers(attempt) ? afterOthers(attempt) : attempt.run()
}

async function afterOthers<R>(attempt: Attempt<R>): Promise<R> {
  const turns = TURNS * Math.min(othersAhead(attempt), MOST_AHEAD)
  if (turns > 0) await afterTurns(turns)
  const result = await attempt.run()
  if (attempt.isGrant(result)) toTheEnd(attempt)
  return result
}

function toTheEnd({ name, who }: Wanted): void {
  const line = lines.get(keyOf({ name, who }))
  const queues = line?.get(who)
  if (line === undefined || queues === undefined) return
  line.delete(who)
  line.set(who, queues)
}

function namesOf(operation: Operation): readonly string[] {
  if ('names' in operation) return operation.names
  return 'name' in operation ? [operation.name] : []
}

function hasOthers({ name, who }: Wanted): boolean {
  const line = who.engine.linked === true ? lines.get(keyOf({ name, who })) : undefined
  return line !== undefined && (line.size > 1 || !line.has(who))
}

function othersAhead({ name, who }: Wanted): number {
  const line = [...(lines.get(keyOf({ name, who }))?.keys() ?? [])]
  const index = line.indexOf(who)
  return index < 0 ? line.length : index
}
