import { diagnose, warn } from '../../diagnostics.js'
import { printable } from '../../identity.js'
import type { LockCall } from '../waiting/lock-call.js'
import { leasesOn } from '../hold/scope.js'
import { UNNOTED } from '../commands/call-sites.js'
import { typeOf, sameLock } from '../targets/target.js'
import type { Hold } from '../hold/hold.js'

/** The longest cycle of calls to search for. */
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

/** The calls already checked. Once is enough, because the last call to start waiting closes the cycle. */
const looked = new WeakSet<LockCall>()

/**
 * Warns once about calls that wait for each other in a cycle: each runs under a lock that another waits for,
 * as when two callers take two locks in opposite order. Only callbacks of `using` and `lease.run` are known
 * to run under a lock.
 */
export function tellCircles(waiting: readonly LockCall[]): void {
  if (!waiting.some((call) => !looked.has(call) && call.callerPath !== undefined)) return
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
export function holdersAround({ callerPath: from }: LockCall): ReadonlySet<Hold> {
  const holders = new Set<Hold>()
  for (const step of leasesOn(from?.entered))
    if (step.lease?.live === true && typeOf(step.target).shared === undefined) holders.add(step.lease.hold)
  return holders
}

/** The edges from a call, through each hold that blocks it, to the calls that wait under that hold. */
function linksFrom(
  call: LockCall,
  knots: ReadonlyMap<string, readonly Knot[]>,
): readonly (Link & { readonly next: LockCall })[] {
  const { target, group: parts } = call
  // A group call releases its partial grants, so it does not keep blocking others.
  if (parts !== undefined) return []
  return (knots.get(target.name) ?? []).flatMap(({ holder, calls }) => {
    const together = typeOf(target).reading === true && typeOf(holder.target).reading === true
    return sameLock(holder.target, target) && !together ? calls.map((next) => ({ call, holder, next })) : []
  })
}

/** Finds a path in the wait-for graph from a call back to itself. */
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
  // A call that waits for its own outer hold gets a separate warning.
  return circle !== undefined && circle.length > 1 ? circle : undefined
}

function tell(circle: readonly Link[]): void {
  for (const { call } of circle) {
    call.takeSelfWaitCheck(0)
    call.explain()
  }
  const links = circle.map(({ call, holder }, i) => {
    // Each call runs under the hold that the previous call waits for.
    const outer = circle.at(i - 1)?.holder ?? holder
    return printable(`'${call.title}' at ${String(call.site ?? UNNOTED)} under '${outer.target.title}'`)
  })
  const message =
    `Calls wait for each other's locks: ${links.join(', and ')}. If the holders await them, that has no end: take locks ` +
    'in the same order everywhere, or all at once by multiLock()'
  const title = circle[0]?.call.title ?? ''
  diagnose(title, 'self-wait', message)
  warn('HOLDFAST_SELF_WAIT', message, title)
}
