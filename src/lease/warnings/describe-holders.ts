import { printable } from '../../identity.ts'
import type { HolderInfoRuntime, LockCall, LockGroup } from '../waiting/lock-call.ts'
import { inspectHolders } from '../acquire/holders.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import { typeOf, type Target } from '../targets/target.ts'
import { mostFrequentOwner } from '../groups/quorum/quorum.ts'
import { HeldLease } from '../hold/lease.ts'
import { SITE_NOT_CAPTURED } from '../commands/call-sites.ts'

/** The maximum number of holders or call sites that a message lists. */
const MAX_LISTED_HOLDERS = 3
const OPPOSITE_SIDE: Readonly<Partial<Record<Target['type'], Target['type']>>> = {
  read: 'write',
  write: 'read',
}
const NOT_HELD_PHRASE = 'is not held right now'

/**
 * Every `Holdfast` in this process, by client ID. Each owner ID starts with the client ID of its instance.
 */
const runtimesByClientId = new Map<string, WeakRef<LockRuntime>>()
const runtimeFinalizer = new FinalizationRegistry<string>((id) => runtimesByClientId.delete(id))

/** Registers a `Holdfast`, so that warnings from any instance in this process can name its call sites. */
export function registerRuntime(runtime: LockRuntime): void {
  runtimesByClientId.set(runtime.clientId, new WeakRef(runtime))
  runtimeFinalizer.register(runtime, runtime.clientId)
}

/** Returns the source location that acquired a lock with this owner ID, if the owner is in this process. */
function callSiteOfOwner(owner: string): string | undefined {
  const runtime = runtimesByClientId.get(owner.slice(0, owner.indexOf(':')))?.deref()
  const hold = runtime?.watchdog.holds().find((candidate) => candidate.owner === owner)
  if (hold === undefined) return undefined
  const callSites = hold.leases.flatMap((lease) => (lease instanceof HeldLease ? (lease.origin ?? []) : []))
  return String(callSites[0] ?? SITE_NOT_CAPTURED)
}

/**
 * Fetches the holders that block the call, and describes them in a phrase such as "is held by …".
 * @throws the same errors as `inspectHolders`
 */
export async function describeHolders(runtime: LockRuntime, call: LockCall): Promise<string> {
  const { target, group } = call
  if (typeOf(target).shared !== undefined) return describePermits(runtime, call)
  if (group === undefined) return describeLock(runtime, target)
  return group.type === 'redLock' ? describeMajority(group) : describeMembers(group.locks)
}

/** Describes a red lock by a member that the owner of the majority holds. Unreachable members have no vote. */
async function describeMajority({ locks, quorum }: LockGroup): Promise<string> {
  const replies = await Promise.allSettled(
    locks.map(({ runtime, target }) => inspectHolders(runtime, target)),
  )
  const owners = replies.map((reply) =>
    reply.status === 'fulfilled' ? reply.value?.holders.keys().next().value : undefined,
  )
  const { owner, count } = mostFrequentOwner(owners)
  if (count >= quorum) return describeMembers(locks.filter((_, index) => index === owners.indexOf(owner)))
  const failure = replies.find((reply) => reply.status === 'rejected')
  if (failure !== undefined) throw failure.reason
  if (count === 0) return NOT_HELD_PHRASE
  const heldCount = owners.filter((voter) => voter !== undefined).length
  return `is taken on ${String(heldCount)} of ${String(locks.length)} servers, but no owner has a majority`
}

async function describeMembers(locks: LockGroup['locks']): Promise<string> {
  const statuses = await Promise.all(
    locks.map(async (member) => ({
      displayName: member.target.displayName,
      status: await describeLock(member.runtime, member.target),
    })),
  )
  const heldDescriptions = statuses
    .filter(({ status }) => status !== NOT_HELD_PHRASE)
    .map(({ displayName, status }) => `'${printable(displayName)}', which ${status}`)
  return heldDescriptions.length === 0 ? NOT_HELD_PHRASE : `needs ${heldDescriptions.join('; and ')}`
}

async function describeLock(runtime: HolderInfoRuntime, target: Target): Promise<string> {
  // A reader may be blocked by the holder of the write lock, and a writer by the holders of the read lock.
  const oppositeSide = OPPOSITE_SIDE[target.type]
  const snapshot =
    (await inspectHolders(runtime, target)) ??
    (oppositeSide === undefined
      ? undefined
      : await inspectHolders(runtime, { ...target, type: oppositeSide }))
  if (snapshot === undefined) return NOT_HELD_PHRASE
  const owners = [...snapshot.holders.keys()]
  const descriptions = await Promise.all(
    owners.slice(0, MAX_LISTED_HOLDERS).map((owner) => describeOwner(runtime, owner)),
  )
  const moreSuffix =
    owners.length > MAX_LISTED_HOLDERS ? ` and ${String(owners.length - MAX_LISTED_HOLDERS)} more` : ''
  const ttlText = snapshot.ttlMs < 0 ? 'no TTL' : `TTL ${String(snapshot.ttlMs)} ms`
  return `is held by ${descriptions.join(', ')}${moreSuffix} (${ttlText})`
}

async function describeOwner({ holderInfoCache }: HolderInfoRuntime, owner: string): Promise<string> {
  const callSite = callSiteOfOwner(owner)
  if (callSite !== undefined) return `${owner}, which is this process at ${callSite}`
  await holderInfoCache.fetchRecord(owner)
  const holderInfo = holderInfoCache.describe(owner)
  const printableOwner = printable(owner)
  return holderInfo === undefined ? printableOwner : `${holderInfo} (owner ${printableOwner})`
}

/**
 * Describes a semaphore by its counts only. Permit ids do not identify a process, so finding the holders
 * would mean reading every presence record.
 */
async function describePermits(runtime: LockRuntime, { target, permits }: LockCall): Promise<string> {
  const { name, displayName } = target
  const reply = await runtime.commands.query({ op: 'permits.count', name }, displayName)
  if (reply.outcome !== 'counted') return 'is not initialised'
  const countsText = `${String(reply.available)} permits available and ${String(reply.acquired)} acquired`
  return `has ${countsText} (holdfast.locks() lists the holders), and ${describePermitsNeeded(permits)}${describeLocalPermits(runtime, name)}`
}

/** Describes how many permits a call is waiting for, for use in a warning. */
export function describePermitsNeeded(permits: number): string {
  return `the call needs ${String(permits)}`
}

/** Describes the call sites at which this process acquired permits of the semaphore. */
function describeLocalPermits({ watchdog }: LockRuntime, name: string): string {
  const leases = watchdog
    .holds()
    .flatMap(({ target, leases: [lease] }) =>
      target.type === 'permits' && target.name === name && lease !== undefined ? [lease] : [],
    )
  const sites = new Set(leases.map((lease) => String('origin' in lease ? lease.origin : undefined)))
  if (sites.size === 0) return ''
  return `; this process acquired permits at ${[...sites].slice(0, MAX_LISTED_HOLDERS).join(', ')}`
}
