/**
 * Several `Holdfast` of one process that want the same lock. Between processes chance decides who is first after a release.
 * In one process the answer to the holder and the message to the others are read in the same turn of the event loop, always
 * in the same order, and whoever comes first there would get the lock nearly every time. So these take turns: whoever was
 * served longest ago tries at once, and each of the others some turns of the loop later.
 */
import type { Engine, Subscription } from '../../engine/engine.js'
import { isGrant } from '../../engine/granting.js'
import type { Operation } from '../../engine/operations.js'

/** So many turns of the event loop pass before a message that is there already is read, and the next attempt is written. */
const TURNS = 3
/** More of them than these need not be waited for one by one. */
const MOST_AHEAD = 8

/** What is granted in another order: that of the queue, or to a caller of the same process. */
const IN_ORDER: ReadonlySet<Operation['op']> = new Set<Operation['op']>([
  'fair.acquire',
  'lock.pass',
  'fenced.pass',
])

/** Whoever sends commands, over a client of its own. */
interface Neighbour {
  readonly engine: Pick<Engine, 'linked' | 'whereabouts'>
}

/** Who listens for releases, with how many queues, by server and name of the object: first whoever was served longest ago. */
const lines = new Map<string, Map<Neighbour, number>>()

/** Kept, since unit tests put timers of their own in its place. */
const nextTurn = setImmediate

/** Where somebody stands: for what, and who. */
export interface Wanted {
  readonly name: string
  readonly who: Neighbour
}

/** Where each one's servers are: asked once, since it is looked at for each attempt while anybody waits. */
const addresses = new WeakMap<Neighbour, string>()

/** What the name is on one server may be free on another. */
function keyOf({ name, who }: Wanted): string {
  let address = addresses.get(who)
  if (address === undefined) {
    address = who.engine.whereabouts?.address ?? ''
    addresses.set(who, address)
  }
  return `${address} ${name}`
}

/** As long as a queue listens for releases, it has its turn among those of this process that do. */
export function amongNeighbours({ name, who }: Wanted, subscription: Subscription): Subscription {
  // In memory a release is heard of while it is made.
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

/** The name that an operation tries to get and for which others of this process wait, if there is one. */
export function contested(who: Neighbour, operation: Operation): string | undefined {
  // Nearly always nobody waits for anything.
  if (lines.size === 0 || IN_ORDER.has(operation.op) || !isGrant(operation)) return undefined
  return namesOf(operation).find((name) => hasOthers({ name, who }))
}

/** One try to get it. */
export interface Attempt<R> extends Wanted {
  run(): Promise<R>
  isGrant(result: R): boolean
}

/** Tries when those have tried whose turn it is before this one. */
export function inTurn<R>(attempt: Attempt<R>): Promise<R> {
  return hasOthers(attempt) ? afterOthers(attempt) : attempt.run()
}

async function afterOthers<R>(attempt: Attempt<R>): Promise<R> {
  const turns = TURNS * Math.min(othersAhead(attempt), MOST_AHEAD)
  for (let turn = 0; turn < turns; turn++) await new Promise<void>((resolve) => nextTurn(resolve))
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
