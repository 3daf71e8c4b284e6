import { printable } from '../../identity.js'
import type { LockCall } from '../waiting/lock-call.js'
import { inspectHolders } from '../acquire/holders.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { typeOf, type Target } from '../targets/target.js'
import { HeldLease } from '../hold/lease.js'
import { UNNOTED } from '../commands/call-sites.js'

/** The maximum number of holders or call sites that a message lists. */
const NAMED = 3
const ACROSS: Readonly<Partial<Record<Target['type'], Target['type']>>> = { read: 'write', write: 'read' }
const NOBODY = 'is held by nobody right now'

/** Every `Holdfast` of this process, by the id that its owners begin with. */
const runtimes = new Map<string, WeakRef<LockRuntime>>()
const forgotten = new FinalizationRegistry<string>((id) => runtimes.delete(id))

/** Registers a `Holdfast`, so that `originOf` can find its owners. */
export function enrol(runtime: LockRuntime): void {
  runtimes.set(runtime.clientId, new WeakRef(runtime))
  forgotten.register(runtime, runtime.clientId)
}

/** The call site at which this process acquired a lock as `owner`, if it did. */
function originOf(owner: string): string | undefined {
  const runtime = runtimes.get(owner.slice(0, owner.indexOf(':')))?.deref()
  const hold = runtime?.watchdog.holds().find((held) => held.owner === owner)
  if (hold === undefined) return undefined
  const origins = hold.leases.flatMap((lease) => (lease instanceof HeldLease ? (lease.origin ?? []) : []))
  return String(origins[0] ?? UNNOTED)
}

/** Fetches and describes the holders that block the call. @throws the same errors as `look` */
export async function whomOf(runtime: LockRuntime, call: LockCall): Promise<string> {
  const { target, group: parts } = call
  if (typeOf(target).shared !== undefined) return permitsOf(runtime, call)
  if (parts === undefined) return seenInWords(runtime, target)
  const { locks } = parts
  const told = await Promise.all(
    locks.map(async (part) => ({
      title: part.target.title,
      words: await seenInWords(part.runtime, part.target),
    })),
  )
  const held = told
    .filter(({ words }) => words !== NOBODY)
    .map(({ title, words }) => `for '${printable(title)}', which ${words}`)
  return held.length === 0 ? NOBODY : `waits ${held.join('; ')}`
}

async function seenInWords(runtime: LockRuntime, target: Target): Promise<string> {
  // For a read/write lock, the caller may be blocked by the other side.
  const across = ACROSS[target.type]
  const seen =
    (await inspectHolders(runtime, target)) ??
    (across === undefined ? undefined : await inspectHolders(runtime, { ...target, type: across }))
  if (seen === undefined) return NOBODY
  const owners = [...seen.holders.keys()]
  const named = await Promise.all(owners.slice(0, NAMED).map((owner) => shown(runtime, owner)))
  const more = owners.length > NAMED ? ` and ${String(owners.length - NAMED)} more` : ''
  const ttl = seen.ttlMs < 0 ? 'no TTL' : `TTL ${String(seen.ttlMs)} ms`
  return `is held by ${named.join(', ')}${more} (${ttl})`
}

async function shown({ acquaintances }: LockRuntime, owner: string): Promise<string> {
  const origin = originOf(owner)
  if (origin !== undefined) return `${owner}, which is this process at ${origin}`
  await acquaintances.cardOf(owner)
  const who = acquaintances.inWords(owner)
  const text = printable(owner)
  return who === undefined ? text : `${who} (owner ${text})`
}

/**
 * Reports counts only. Permit ids do not identify a process, so finding the holders means reading every
 * process's card, which is done only when a user asks.
 */
async function permitsOf(runtime: LockRuntime, { target, permits }: LockCall): Promise<string> {
  const { name, title } = target
  const reply = await runtime.commands.ask({ op: 'permits.count', name }, title)
  if (reply.outcome !== 'counted') return 'has no number of permits'
  const left = `${String(reply.available)} permits left, ${String(reply.acquired)} are out`
  return `has ${left} (holdfast.locks() names the holders), and ${wantedInWords(permits)}${takenHere(runtime, name)}`
}

/** How many permits a call waits for. */
export function wantedInWords(permits: number): string {
  return `${String(permits)} ${permits === 1 ? 'is' : 'are'} wanted`
}

/** Describes the call sites at which this process acquired permits of the semaphore. */
function takenHere({ watchdog }: LockRuntime, name: string): string {
  const owners = watchdog
    .holds()
    .flatMap(({ target, leases: [lease] }) =>
      target.type === 'permits' && target.name === name && lease !== undefined ? [lease] : [],
    )
  const sites = new Set(owners.map((lease) => String('origin' in lease ? lease.origin : undefined)))
  if (sites.size === 0) return ''
  return `; this process has taken some at ${[...sites].slice(0, NAMED).join(', ')}`
}
