/** The ways to acquire each kind of lock, such as for reading, for writing or with two permits. */
import type {
  AcquireOptions,
  Holdfast,
  Lease,
  MultiLease,
  PermitLease,
  PermitOptions,
} from '../../src/index.ts'
import type { LockKind, LockSpec } from '../workloads/lock-specs.ts'

/** The acquire methods that all locks and semaphores share. */
export interface Acquirer {
  acquire(options: AcquireOptions): Promise<Lease>
  tryAcquire(options: AcquireOptions): Promise<Lease | null>
  using(options: AcquireOptions, callback: (lease: Lease) => Promise<void>): Promise<unknown>
}

/** One way to acquire a lock. */
export interface AccessMode {
  /** The name of the lock in the history. */
  readonly name: string
  readonly kind: LockKind
  readonly acquirer: Acquirer
  readonly side?: 'read' | 'write'
  readonly permits?: number
  /** Whether this mode excludes all other callers, so that the holder may use the protected resource. */
  readonly exclusive: boolean
  /** The locks that a caller may acquire while it holds the lock in this mode. */
  readonly inner: readonly NestedAcquisition[]
}

export interface NestedAcquisition {
  readonly mode: AccessMode
  /**
   * How long the nested call may wait for its lock. Undefined means no limit, which is used only where the
   * order of the locks rules out a deadlock.
   */
  readonly waitMs: number | undefined
}

const NESTED_WAIT_MS = 1_000

/**
 * Returns the ways in which a worker can acquire a lock. `otherInstances` are the Holdfast instances for the
 * additional servers of a red lock.
 */
export function accessModesOf(
  holdfast: Holdfast,
  spec: LockSpec,
  otherInstances: readonly Holdfast[],
): readonly AccessMode[] {
  const { kind, name, permits = 1, members = [] } = spec
  switch (kind) {
    case 'read-write':
      return readWriteModes(holdfast, name)
    case 'permits':
      return permits > 1
        ? [semaphoreAccessMode(holdfast, spec, 1), semaphoreAccessMode(holdfast, spec, 2)]
        : [semaphoreAccessMode(holdfast, spec, 1)]
    case 'multi':
      return [
        ...multiLockModes(holdfast, spec),
        ...members.flatMap((_, i) => singleMemberAccessModes(holdfast, spec, i)),
      ]
    case 'red':
      return [
        withReentry({
          kind,
          name,
          acquirer: holdfast.redLock(name, [holdfast, ...otherInstances]),
          exclusive: true,
        }),
      ]
    case 'mutex':
      return [{ kind, name, acquirer: createSimpleLock(holdfast, spec), exclusive: true, inner: [] }]
    default:
      return [withReentry({ kind, name, acquirer: createSimpleLock(holdfast, spec), exclusive: true })]
  }
}

/** Returns a copy of `mode` in which the holder may acquire the same lock again as a nested call. */
function withReentry(mode: Omit<AccessMode, 'inner'>): AccessMode {
  return { ...mode, inner: [{ mode: { ...mode, inner: [] }, waitMs: NESTED_WAIT_MS }] }
}

function createSimpleLock(holdfast: Holdfast, { kind, name }: LockSpec) {
  switch (kind) {
    case 'mutex':
      return holdfast.mutex(name)
    case 'fair':
      return holdfast.fairLock(name)
    case 'fenced':
      return holdfast.fencedLock(name)
    case 'spin':
      return holdfast.spinLock(name)
    default:
      return holdfast.lock(name)
  }
}

/**
 * Returns the access modes of a read/write lock. The read mode is listed twice, so that it is picked twice as
 * often. A writer may also acquire the read lock as a nested call.
 */
function readWriteModes(holdfast: Holdfast, name: string): readonly AccessMode[] {
  const { read, write } = holdfast.readWriteLock(name)
  const kind = 'read-write'
  const readMode = withReentry({ kind, name, acquirer: read, side: 'read', exclusive: false })
  const writeMode = withReentry({ kind, name, acquirer: write, side: 'write', exclusive: true })
  const nestedRead = { mode: { ...readMode, inner: [] }, waitMs: NESTED_WAIT_MS }
  return [readMode, readMode, { ...writeMode, inner: [...writeMode.inner, nestedRead] }]
}

/** Returns a mode that takes `permits` permits. Semaphores support neither a minimum hold nor re-entry. */
function semaphoreAccessMode(
  holdfast: Holdfast,
  { name, permits: total = 1 }: LockSpec,
  permits: number,
): AccessMode {
  const semaphore = holdfast.permitSemaphore(name, { permits: total })
  const toPermitOptions = ({ waitTime, leaseTime, signal }: AcquireOptions): PermitOptions => ({
    ...{ waitTime, leaseTime, signal },
  })
  const acquirer: Acquirer = {
    acquire: (options) => semaphore.acquire(permits, toPermitOptions(options)),
    tryAcquire: (options) => semaphore.tryAcquire(permits, toPermitOptions(options)),
    using: (options, callback) => semaphore.using(permits, toPermitOptions(options), callback),
  }
  return { kind: 'permits', name, acquirer, permits, exclusive: total === 1, inner: [] }
}

/**
 * Returns access modes for several multi-locks that have some locks in common and list them in different
 * orders.
 */
function multiLockModes(holdfast: Holdfast, spec: LockSpec): readonly AccessMode[] {
  const memberIndexSets = [
    [0, 1, 2],
    [1, 0],
    [2, 1],
    [0, 2],
  ]
  return memberIndexSets.map((indexes) => multiLockMode(holdfast, spec, indexes))
}

function multiLockMode(
  holdfast: Holdfast,
  { kind, name, members = [] }: LockSpec,
  indexes: readonly number[],
): AccessMode {
  const locks = indexes.flatMap((index) => {
    const member = members[index]
    return member === undefined ? [] : [createSimpleLock(holdfast, member)]
  })
  return { kind, name, acquirer: holdfast.multiLock(locks), exclusive: true, inner: [] }
}

/**
 * Returns the access mode for one of the locks that make up a multi-lock. While holding that lock, the caller
 * may also acquire the multi-lock's other locks. To avoid deadlocks, the caller waits without a timeout only
 * for locks that come later in the list.
 */
function singleMemberAccessModes(
  holdfast: Holdfast,
  spec: LockSpec,
  memberIndex: number,
): readonly AccessMode[] {
  const { members = [] } = spec
  const nestedAcquisitions = members.flatMap((otherMember, i): NestedAcquisition[] => {
    if (i === memberIndex) return []
    const mode = { ...exclusiveMemberMode(holdfast, otherMember), inner: [] }
    return [{ mode, waitMs: i > memberIndex ? undefined : NESTED_WAIT_MS }]
  })
  if (memberIndex === 0)
    nestedAcquisitions.push({ mode: multiLockMode(holdfast, spec, [1, 2]), waitMs: undefined })
  if (memberIndex === 2)
    nestedAcquisitions.push({ mode: multiLockMode(holdfast, spec, [0, 1]), waitMs: NESTED_WAIT_MS })
  const member = members[memberIndex]
  return member === undefined ? [] : [{ ...exclusiveMemberMode(holdfast, member), inner: nestedAcquisitions }]
}

function exclusiveMemberMode(holdfast: Holdfast, member: LockSpec): Omit<AccessMode, 'inner'> {
  return {
    kind: member.kind,
    name: member.name,
    acquirer: createSimpleLock(holdfast, member),
    exclusive: true,
  }
}

/** Returns the member leases of a multi-lock's lease, or an empty list for any other lease. */
export function memberLeasesOf(lease: Lease): readonly Lease[] {
  return isMultiLease(lease) ? lease.leases : []
}

function isMultiLease(lease: Lease): lease is MultiLease {
  return 'leases' in lease
}

/** Returns the permit IDs, or undefined if the lease is not from a semaphore. */
export function permitIdsOf(lease: Lease): readonly string[] | undefined {
  return isPermitLease(lease) ? lease.ids : undefined
}

function isPermitLease(lease: Lease): lease is PermitLease {
  return 'ids' in lease
}
