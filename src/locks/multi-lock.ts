import type { Busy } from '../lease/waiting/lock-call.js'
import { acquireAll } from '../lease/groups/multi/multi-acquire.js'
import type { HeldMultiLease, MultiLease } from '../lease/groups/multi/multi-lease.js'
import type { GroupMember } from '../lease/groups/member.js'
import { mapLimited } from '../lease/groups/concurrency-limiter.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { sameLock } from '../lease/targets/target.js'
import { describeValue } from '../util/errors.js'
import type { AcquireOptions } from '../options/options.js'
import { GroupLock } from './group-lock.js'
import type { Holder } from './holder.js'
import { SingleLock, checkOwner } from './single-lock.js'
import type { ExclusiveLock } from './lock.js'
import { RedLockImpl } from './red-lock.js'

/**
 * Several locks that are acquired together: all or none.
 * - `isLocked` is true if any member is held, since a caller would then have to wait.
 * - `isHeldBy` is true if the owner holds every member.
 * - `remainingTime` is the time until all members have expired.
 * - `forceRelease` frees every member.
 */
export type MultiLock = ExclusiveLock<MultiLease>

/** A lock passed by the caller, and the runtime's view of it. */
interface MemberLock {
  readonly lock: Pick<ExclusiveLock, 'isLocked' | 'holder' | 'isHeldBy' | 'remainingTime' | 'forceRelease'>
  readonly member: GroupMember
}

/** Implements `MultiLock`. Nested multi-locks are flattened into one list of members. */
export class MultiLockImpl extends GroupLock<MultiLease, HeldMultiLease> implements MultiLock {
  readonly memberLocks: readonly MemberLock[]
  readonly #members: readonly GroupMember[]
  readonly #sorted: readonly GroupMember[]

  /** @throws TypeError for a non-lock; RangeError for an empty list, or two types of lock with one name */
  constructor(runtime: LockRuntime, locks: readonly unknown[]) {
    const parts = deduplicate(flattenLocks(locks))
    super(runtime, parts.map(({ member }) => member.target.displayName).join(' + '))
    this.memberLocks = parts
    this.#members = parts.map(({ member }) => member)
    this.#sorted = [...this.#members].sort(compareMembers)
  }

  async isLocked(): Promise<boolean> {
    const locked = await Promise.all(mapLimited(this.memberLocks, ({ lock }) => lock.isLocked()))
    return locked.includes(true)
  }

  async isHeldBy(owner: string): Promise<boolean> {
    checkOwner(owner)
    const held = await Promise.all(mapLimited(this.memberLocks, ({ lock }) => lock.isHeldBy(owner)))
    return !held.includes(false)
  }

  async holder(): Promise<Holder | undefined> {
    const holders = await Promise.all(mapLimited(this.memberLocks, ({ lock }) => lock.holder()))
    return holders.find((holder) => holder !== undefined)
  }

  async remainingTime(): Promise<number> {
    const times = await Promise.all(mapLimited(this.memberLocks, ({ lock }) => lock.remainingTime()))
    return times.reduce((longest, time) => Math.max(longest, time))
  }

  async forceRelease(): Promise<boolean> {
    const forced = await Promise.allSettled(mapLimited(this.memberLocks, ({ lock }) => lock.forceRelease()))
    for (const result of forced) if (result.status === 'rejected') throw result.reason
    return forced.some((result) => result.status === 'fulfilled' && result.value)
  }

  protected override async acquireLease(
    options: AcquireOptions | undefined,
    trying: boolean,
  ): Promise<HeldMultiLease | Busy> {
    const resolved = this.resolveOptions(options, trying)
    const request = {
      displayName: this.name,
      members: this.#members,
      acquireOrder: this.#sorted,
      options: resolved,
    }
    return acquireAll(this.runtime, request)
  }
}

function flattenLocks(locks: unknown): readonly MemberLock[] {
  if (!Array.isArray(locks))
    throw new TypeError(`locks must be an array of locks, but is ${describeValue(locks)}`)
  if (locks.length === 0) throw new RangeError('locks must not be empty')
  return locks.flatMap((lock: unknown): readonly MemberLock[] => {
    if (lock instanceof MultiLockImpl) return lock.memberLocks
    if (lock instanceof SingleLock || lock instanceof RedLockImpl) return [{ lock, member: lock.asMember }]
    throw new TypeError(
      `locks must contain only locks created by Holdfast, but one is ${describeValue(lock)}`,
    )
  })
}

/** Removes duplicate locks. If one duplicate is not re-entrant, that one is kept. */
function deduplicate(parts: readonly MemberLock[]): readonly MemberLock[] {
  const kept: MemberLock[] = []
  const indicesByName = new Map<string, readonly number[]>()
  for (const part of parts) {
    const { name } = part.member.target
    const indices = indicesByName.get(name) ?? []
    const index = indices.find((i) => kept[i] !== undefined && isSameMember(kept[i].member, part.member))
    if (index === undefined) indicesByName.set(name, [...indices, kept.push(part) - 1])
    else if (kept[index]?.member.reentrant === true && !part.member.reentrant) kept[index] = part
  }
  return kept
}

/** Whether two members are the same lock. @throws RangeError if they share a name but differ in type */
function isSameMember(one: GroupMember, other: GroupMember): boolean {
  if (one.runtime !== other.runtime || one.quorumKey !== other.quorumKey) return false
  if (!sameLock(one.target, other.target)) return false
  if (one.target.type === other.target.type) return true
  const kinds = `${one.target.type} and ${other.target.type}`
  throw new RangeError(`locks contains '${one.target.displayName}' as two different types of lock: ${kinds}`)
}

/** Sorts members the same way in every process, so that callers rarely block each other. */
function compareMembers({ target: one }: GroupMember, { target: other }: GroupMember): number {
  if (one.name !== other.name) return one.name < other.name ? -1 : 1
  return one.type < other.type ? -1 : 1
}
