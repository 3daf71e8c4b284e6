import { diagnose, warn } from '../../diagnostics.js'
import { asText } from '../../identity.js'
import type { LockCall } from '../waiting/lock-call.js'
import { UNNOTED } from '../commands/call-sites.js'
import { typeOf, sameLock } from '../targets/target.js'
import type { Hold } from '../hold/hold.js'

/** Circles of more calls are not looked for. */
const LONGEST = 50

/** A call, and the hold of this process that it waits for. */
interface Link {
  readonly call: LockCall
  readonly holder: Hold
}

/** A hold of this process under which calls wait for other locks. */
interface Knot {
  readonly holder: Hold
  readonly calls: LockCall[]
}

/** Those that were looked at: a circle is closed by the last one that begins to wait. */
const looked = new WeakSet<LockCall>()

/**
 * Tells, once, of calls that wait for each other: each runs under a lock that another one waits for, as when two take two
 * locks in opposite order. Only what `using` and `lease.run` run is known to be under a lock.
 */
export function tellCircles(waiting: readonly LockCall[]): void {
  if (!waiting.some((call) => !looked.has(call) && call.from !== undefined)) return
  const knots = new Map<string, Knot[]>()
  for (const call of waiting) for (const holder of holdersAround(call)) tie(knots, holder, call)
  for (const call of waiting) {
    if (looked.has(call) || call.suspected) continue
    looked.add(call)
    const circle = findCircle(call, (from) => linksFrom(from, knots))
    if (circle !== undefined) tell(circle)
  }
}

function tie(knots: Map<string, Knot[]>, holder: Hold, call: LockCall): void {
  const { name } = holder.target
  const sameName = knots.get(name) ?? []
  knots.set(name, sameName)
  const knot = sameName.find((other) => other.holder === holder)
  if (knot === undefined) sameName.push({ holder, calls: [call] })
  else knot.calls.push(call)
}

/** The holds that the call runs under. */
export function holdersAround({ from }: LockCall): ReadonlySet<Hold> {
  const holders = new Set<Hold>()
  for (let step = from?.entered; step !== undefined; step = step.before)
    if (step.lease?.live === true && typeOf(step.target).shared === undefined) holders.add(step.lease.hold)
  return holders
}

/** Those that the call waits for, as far as others wait under them. */
function linksFrom(
  call: LockCall,
  knots: ReadonlyMap<string, readonly Knot[]>,
): readonly (Link & { readonly next: LockCall })[] {
  const { target, parts } = call
  // Who takes several as one gives back what is in the way of others.
  if (parts !== undefined) return []
  return (knots.get(target.name) ?? []).flatMap(({ holder, calls }) => {
    const together = typeOf(target).reading === true && typeOf(holder.target).reading === true
    return sameLock(holder.target, target) && !together ? calls.map((next) => ({ call, holder, next })) : []
  })
}

/** The way from a call over those that it waits for back to itself. */
function findCircle(
  start: LockCall,
  linksOf: (call: LockCall) => readonly (Link & { readonly next: LockCall })[],
): readonly Link[] | undefined {
  const seen = new Set<LockCall>()
  const walk = (call: LockCall, way: readonly Link[]): readonly Link[] | undefined => {
    if (seen.has(call) || way.length === LONGEST) return undefined
    seen.add(call)
    for (const { next, ...link } of linksOf(call)) {
      if (next === start) return [...way, link]
      const found = walk(next, [...way, link])
      if (found !== undefined) return found
    }
    return undefined
  }
  const circle = walk(start, [])
  // One that waits for the hold that it runs under is told of by itself.
  return circle !== undefined && circle.length > 1 ? circle : undefined
}

function tell(circle: readonly Link[]): void {
  for (const { call } of circle) {
    call.takeSelfWaitCheck(0)
    call.explain()
  }
  const links = circle.map(({ call, holder }, i) => {
    // It runs under what the one before it waits for.
    const outer = circle.at(i - 1)?.holder ?? holder
    return asText(`'${call.title}' at ${String(call.site ?? UNNOTED)} under '${outer.target.title}'`)
  })
  const message =
    `Calls wait for each other's locks: ${links.join(', and ')}. If the holders await them, that has no end: take locks ` +
    'in the same order everywhere, or all at once by multiLock()'
  const title = circle[0]?.call.title ?? ''
  diagnose(title, 'self-wait', message)
  warn('HOLDFAST_SELF_WAIT', message, title)
}
